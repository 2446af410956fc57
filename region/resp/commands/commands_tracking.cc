#include "region/resp/commands/commands_tracking.h"

#include <algorithm>

namespace atolldb::resp {
namespace {

using TrackingMode = Tracking::Mode;

constexpr size_t kPrefixesOfClientMax = 1'024;

struct TrackingOptions {
  Tracking::Settings settings;
  std::optional<uint64_t> target;
  bool broadcasts = false, opts_in = false, opts_out = false;
  std::vector<BytesView> prefixes;
};

TrackingMode tracking_mode_of(const Session& session) {
  return session.tracking ? session.tracking->settings.mode : TrackingMode::off;
}

// The connections of other users count as absent, so that nobody can send messages to them.
std::optional<Failure> parse_redirect(const Call& call, BytesView word, TrackingOptions& options) {
  if (options.target) return "ERR A client can only redirect to a single other client";
  const auto number = parse_number(word);
  if (!number) return kNotANumber;
  const region::Access& access = *call.node.access;
  for (const ClientState& client : call.node.clients()) {
    const Session& other = *client.session;
    if (other.id != static_cast<uint64_t>(*number) ||
        access.user_of(other.who) != access.user_of(call.session.who))
      continue;
    options.settings.redirect_id = other.id;
    options.target = other.endpoint.handle;
    return std::nullopt;
  }
  return "ERR The client ID you want redirect to does not exist";
}

std::optional<Failure> parse_tracking(const Call& call, TrackingOptions& options) {
  for (size_t i = 3; i < call.words.size(); ++i) {
    const BytesView word = call.words[i];
    const bool has_value = i + 1 < call.words.size();
    if (equals(word, "redirect") && has_value) {
      if (auto fault = parse_redirect(call, call.words[++i], options)) return fault;
    } else if (equals(word, "prefix") && has_value) {
      options.prefixes.push_back(call.words[++i]);
    } else if (equals(word, "bcast")) {
      options.broadcasts = true;
    } else if (equals(word, "optin")) {
      options.opts_in = true;
    } else if (equals(word, "optout")) {
      options.opts_out = true;
    } else if (equals(word, "noloop")) {
      options.settings.no_loop = true;
    } else {
      return kSyntax;
    }
  }
  options.settings.mode = options.broadcasts ? TrackingMode::broadcast
                          : options.opts_in  ? TrackingMode::opt_in
                          : options.opts_out ? TrackingMode::opt_out
                                             : TrackingMode::every_read;
  return std::nullopt;
}

std::optional<Failure> fault_of_modes(const TrackingOptions& options, TrackingMode present) {
  const auto cannot_switch = [](const char* what) {
    return Bytes("ERR You can't switch ") + what +
           " before disabling tracking for this client, and then re-enabling it with a different mode.";
  };
  if (!options.broadcasts && !options.prefixes.empty())
    return "ERR PREFIX option requires BCAST mode to be enabled";
  if (present != TrackingMode::off && options.broadcasts != (present == TrackingMode::broadcast))
    return cannot_switch("BCAST mode on/off");
  if (options.broadcasts && (options.opts_in || options.opts_out))
    return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  if (options.opts_in && options.opts_out) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  if ((options.opts_in && present == TrackingMode::opt_out) ||
      (options.opts_out && present == TrackingMode::opt_in))
    return cannot_switch("OPTIN/OPTOUT mode");
  return std::nullopt;
}

std::optional<Failure> fault_of_prefixes(const std::vector<BytesView>& added, const tracking::Cache& cache) {
  std::vector<BytesView> all = added;
  for (const Bytes& prefix : cache.prefixes)
    if (!prefix.empty() || added != std::vector<BytesView>(1)) all.emplace_back(prefix);
  size_t bytes = 0;
  for (const BytesView prefix : all) bytes += prefix.size();
  if (all.size() > kPrefixesOfClientMax || bytes > kKeyBytesMax)
    return Failure(ErrorCode::too_large, "found " + std::to_string(all.size()) + " prefixes of " +
                                             std::to_string(bytes) + " bytes, expected at most " +
                                             std::to_string(kPrefixesOfClientMax) + " of " +
                                             std::to_string(kKeyBytesMax) + " bytes together");
  std::ranges::sort(all);
  for (size_t i = 1; i < all.size(); ++i) {
    BytesView first = all[i - 1], second = all[i];
    if (!second.starts_with(first)) continue;
    if (std::ranges::find(added, second) < std::ranges::find(added, first)) std::swap(first, second);
    return "ERR Prefix '" + Bytes(first) + "' overlaps with " +
           (cache.prefixes.contains(second) ? "an existing" : "another provided") + " prefix '" +
           Bytes(second) + "'. Prefixes for a single client must not overlap.";
  }
  return std::nullopt;
}

void turn_tracking_on(Call& call, TrackingOptions& options) {
  if (const auto fault = fault_of_modes(options, tracking_mode_of(call.session)))
    return call.reply.error(*fault);
  Tracking& state = Tracking::open(call.session, call.node);
  if (options.broadcasts) {
    if (options.prefixes.empty()) options.prefixes.emplace_back();
    if (const auto fault = fault_of_prefixes(options.prefixes, state.cache)) return call.reply.error(*fault);
    if (!state.tracker->add_prefixes(state.cache, options.prefixes, call.node.placement.partitions))
      return call.reply.error(
          Failure(ErrorCode::busy, "this node's memory for prefixes is full; use fewer prefixes"));
  }
  state.settings = options.settings;
  state.tracker->redirect(state.cache, options.target);
  // The connection defers the response to this request until all partitions have been polled.
  return options.broadcasts ? call.ask(request_of(Op::ping, {}), render_ok) : call.reply.ok();
}

}  // namespace

void client_tracking(Call& call) {
  TrackingOptions options;
  if (const auto fault = parse_tracking(call, options)) return call.reply.error(*fault);
  if (equals(call.words[2], "on")) return turn_tracking_on(call, options);
  if (!equals(call.words[2], "off")) return call.reply.error(kSyntax);
  if (call.session.tracking) call.session.tracking->turn_off();
  call.reply.ok();
}

void client_caching(Call& call) {
  const TrackingMode mode = tracking_mode_of(call.session);
  if (mode == TrackingMode::off)
    return call.reply.error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode "
        "enabled");
  const bool is_yes = equals(call.words[2], "yes");
  if (!is_yes && !equals(call.words[2], "no")) return call.reply.error(kSyntax);
  if (mode != (is_yes ? TrackingMode::opt_in : TrackingMode::opt_out))
    return call.reply.error(
        is_yes ? "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
               : "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  call.session.tracking->make_exception();
  call.reply.ok();
}

void client_getredir(Call& call) { call.reply.integer(redirect_id_of(call.session)); }

void client_trackinginfo(Call& call) {
  const Tracking& state = Tracking::open(call.session, call.node);
  const TrackingMode mode = state.settings.mode;
  std::vector<BytesView> flags{state.is_on() ? "on" : "off"};
  if (mode == TrackingMode::broadcast) flags.emplace_back("bcast");
  if (mode == TrackingMode::opt_in || mode == TrackingMode::opt_out) {
    flags.emplace_back(mode == TrackingMode::opt_in ? "optin" : "optout");
    if (state.excepts_next()) flags.emplace_back(mode == TrackingMode::opt_in ? "caching-yes" : "caching-no");
  }
  if (state.settings.no_loop) flags.emplace_back("noloop");
  if (state.target() == nullptr) flags.emplace_back("broken_redirect");
  call.reply.map(3);
  call.reply.entry("flags").set(flags.size());
  for (const BytesView flag : flags) call.reply.bulk(flag);
  call.reply.entry("redirect").integer(redirect_id_of(call.session));
  call.reply.entry("prefixes").strings(std::as_const(state.cache.prefixes));
}

int64_t redirect_id_of(const Session& session) {
  if (tracking_mode_of(session) == TrackingMode::off) return -1;
  return static_cast<int64_t>(session.tracking->settings.redirect_id);
}

std::string tracking_flags_of(const Session& session) {
  const TrackingMode mode = tracking_mode_of(session);
  if (mode == TrackingMode::off) return {};
  return std::string(session.tracking->target() == nullptr ? "tR" : "t") +
         (mode == TrackingMode::broadcast ? "B" : "");
}

}  // namespace atolldb::resp
