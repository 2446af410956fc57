// The ATOLL.* commands, for features that Redis lacks, such as siblings and quorums.

#include "region/request/quorums.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/conflicts.h"

namespace atolldb::resp {
namespace {

// Replies [values, sum of increments or null, hidden types, the context that covers all of these].
void siblings(Call& call) {
  if (call.words.size() > 3) return call.reply.error(wrong_arity(call.words[0]));
  Request request = request_of(Op::siblings, call.words[1]);
  if (call.words.size() == 3) request.args.emplace_back(call.words[2]);
  call.ask(std::move(request), [](Writer& reply, Response&& response, int64_t) {
    std::vector<BytesView> values, types;
    std::optional<BytesView> added;
    for (const Bytes& one : response.values) {
      if (const auto value = region::after_letter(region::kSibling, one)) values.push_back(*value);
      if (const auto type = region::after_letter(region::kTypeBehind, one)) types.push_back(*type);
      if (const auto sum = region::after_letter(region::kAdded, one)) added = sum;
    }
    reply.map(4);
    reply.entry("values").strings(values);
    reply.entry("added").bulk_or_null(added);
    reply.entry("behind").strings(types);
    reply.entry("context").bulk(std::move(response.value));
  });
}

void context(Call& call) {
  call.ask(request_of(Op::siblings, call.words[1]),
           [](Writer& reply, Response&& response, int64_t) { reply.bulk(std::move(response.value)); });
}

void set_over(Call& call) {
  if (call.words.size() > 5) return call.reply.error(wrong_arity(call.words[0]));
  Request request = request_of(Op::set_context, call.words[1]);
  request.value = call.words[2];
  add_args(request, call.words.from(3));
  call.ask(std::move(request), render_ok);
}

void quorum(Call& call) {
  if (call.words.size() == 1) {
    const bool is_sloppy = (call.session.w & region::kSloppy) != 0;
    const uint32_t named = call.session.w % region::kSloppy;
    call.reply.array(is_sloppy ? 3 : 2);
    call.reply.integer(call.session.r == 0 ? call.node.r : call.session.r);
    call.reply.integer(named == 0 ? call.node.w : named);
    if (is_sloppy) call.reply.bulk(BytesView("sloppy"));
    return;
  }
  const bool sloppy = call.words.size() == 4;
  if (call.words.size() != 3 && !sloppy) return call.reply.error(wrong_arity(call.words[0]));
  if (sloppy && !equals(call.words[3], "sloppy"))
    return call.reply.error("ERR found an unknown argument after r and w, expected SLOPPY");
  const auto r = parse_number(call.words[1]), w = parse_number(call.words[2]);
  const auto n = std::min<int64_t>(call.node.n, region::kSloppy - 1);
  if (!r || !w || *r < 0 || *w < 0 || *r > n || *w > n)
    return call.reply.error("ERR r and w are numbers from 0 (the topology's) to " + std::to_string(n));
  const region::Request wanted{.r = static_cast<uint8_t>(*r),
                               .w = static_cast<uint8_t>(*w + (sloppy ? region::kSloppy : 0))};
  if (call.node.stretched)
    if (const auto refusal = region::refusal_of_weak_quorums(wanted, call.node.r, call.node.w))
      return call.reply.error("ERR " + refusal->message);
  call.session.r = wanted.r;
  call.session.w = wanted.w;
  call.reply.ok();
}

void bulk_mode(Call& call) {
  if (call.words.size() == 1) return call.reply.bulk(BytesView(call.session.is_bulk ? "on" : "off"));
  if (call.words.size() > 2) return call.reply.error(wrong_arity(call.words[0]));
  if (!equals(call.words[1], "on") && !equals(call.words[1], "off"))
    return call.reply.error("ERR found an unknown argument, expected ON or OFF");
  call.session.is_bulk = equals(call.words[1], "on");
  call.reply.ok();
}

void write_token(Writer& reply, const Session& session, const Node& node) {
  reply.bulk(BytesView(region::token_text(node.make_token(session.seen))));
}

// Replies [region, lag in milliseconds or null], or null if the last response did not lag behind the session.
void write_behind(Writer& reply, const Session& session, const Node& node) {
  if (!session.behind) return reply.null();
  reply.array(2);
  reply.bulk(BytesView(node.region_name(session.behind->region)));
  if (session.behind->ms == 0) return reply.null();
  reply.integer(static_cast<int64_t>(session.behind->ms));
}

std::optional<region::OnBehind> on_behind_of(BytesView word) {
  if (equals(word, "wait")) return region::OnBehind::wait;
  if (equals(word, "stale")) return region::OnBehind::stale;
  if (equals(word, "fail")) return region::OnBehind::refuse;
  return std::nullopt;
}

// A pooled connection may have seen a region after that region lost its disks. The connection's later
// timestamp would hide the loss from the token's session.
void continue_session(Session& session, const region::Seen& token, const Node& node) {
  for (const region::SeenIn& seen : token) {
    const bool is_lost = node.predates_disks(seen);
    if (is_lost)
      std::erase_if(session.seen, [&](const region::SeenIn& own) { return own.region == seen.region; });
    if (seen.region == node.region_id) session.has_lost_history = is_lost;
    region::join(session.seen, seen);
    session.continued = true;
  }
}

// ATOLL.TOKEN, ATOLL.TOKEN BEHIND, ATOLL.TOKEN [token] [WAIT|STALE|FAIL]
void token(Call& call) {
  const auto& words = call.words;
  if (words.size() == 1) return call.answer_later(write_token);
  if (words.size() > 3) return call.reply.error(wrong_arity(call.words[0]));
  if (words.size() == 2 && equals(words[1], "behind")) return call.answer_later(write_behind);
  const auto choice = on_behind_of(words.back());
  if (words.size() == 3 && !choice)
    return call.reply.error("ERR found an unknown argument after the token, expected WAIT, STALE or FAIL");
  if (words.size() == 3 || !choice) {
    const auto bytes = region::token_from_text(words[1]);
    if (!bytes) return call.reply.error("ERR found no token, expected a token that ATOLL.TOKEN returned");
    const auto seen = call.node.open_token(*bytes);
    if (!seen && seen.error().code == Errc::unavailable) return call.reply.error(Failure(seen.error()));
    if (!seen) return call.reply.error("ERR " + seen.error().message);
    continue_session(call.session, *seen, call.node);
  }
  if (choice) call.session.on_behind = *choice;
  call.reply.ok();
}

constexpr Command kAtollCommands[] = {
    {"atoll.bulk", -1, kOnConnection, kKeyless, "atoll",
     "Lets this connection's queue entries overtake its writes of other groups: [ON|OFF].", bulk_mode},
    {"atoll.conflicts", -1, kWrite, kKeyless, "atoll",
     "Lists, restores or drops conflicts: siblings, and values that were overwritten unseen.", nullptr,
     conflicts},
    {"atoll.context", 2, kReadOnly, one_key(kReads), "atoll",
     "Returns the context that identifies a key's siblings.", context},
    {"atoll.quorum", -1, kSetsQuorum | kRepeatable, kKeyless, "atoll",
     "Sets this connection's read and write quorums: r w [SLOPPY].", quorum},
    controlling(Control::resolve,
                {"atoll.set", -4, kWrite, one_key(kChanges), "atoll",
                 "Overwrites the siblings that a context identifies: key value context [field].", set_over}),
    {"atoll.siblings", -2, kReadOnly, one_key(kReads), "atoll",
     "Returns all concurrently written values: key [field].", siblings},
    controlling(
        Control::token,
        {"atoll.token", -1, kRepeatable, kKeyless, "atoll",
         "Returns this connection's session token, or continues from a token: [token] [WAIT|STALE|FAIL].",
         token}),
};

}  // namespace

std::span<const Command> atoll_commands() { return kAtollCommands; }

}  // namespace atolldb::resp
