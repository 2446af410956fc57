// `atoll export --follow`: runs sessions until one of them reaches the cut-over. Whatever may pass, such as a
// restart of the target, ends a session, and the next session compares all keys again.

#include <algorithm>
#include <utility>

#include "tools/atoll/transfer/cluster/audit.h"
#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/mirror/session.h"

namespace atolldb::tools::exporting {
namespace {

constexpr Duration kSessionPause = Duration::millis(500);

Status check_lost_regions(const backup::Arguments& arguments, const Cluster& source) {
  const auto& regions = source.topology().regions;
  for (const std::string& name : arguments.lost_regions)
    if (name == source.region().name || std::ranges::count(regions, name, &topology::Region::name) == 0)
      return {Errc::invalid, "found --lost-region " + name + ", expected a region of the source other than " +
                                 source.region().name + ", which is being read"};
  return ok();
}

// An empty source suggests that the source and the target have been swapped.
Status check_source_has_keys(const Cluster& source, const Target& target) {
  backup::Meter meter("checking");
  const auto has_keys = backup::has_keys(source, target.selection(), meter);
  if (!has_keys || *has_keys) return has_keys ? ok() : has_keys.error();
  return {Errc::refused, "the source has no selected keys, so --replace would only delete the keys of " +
                             target.name() + "; -t names the source"};
}

// --replace applies only to the first session. Keys that appear later may belong to a running application.
Result<Comparison> run_sessions(Following& following) {
  std::string trouble;
  for (bool is_first = true;; is_first = false) {
    auto session = Session::begin(following, is_first && following.arguments.replace);
    if (!session && is_first) return backup::unwritten(session.error());
    Result<Comparison> compared = session ? session->run() : session.error();
    const Status released = compared ? following.claim.release() : compared.error();
    if (released) return compared;
    const Error& error = released.error();
    if (!backup::may_pass(error.code))
      return {error.code, error.message +
                              "\nThe export has stopped, and the target is no complete copy. Remove the "
                              "cause, and run the export again."};
    following.console.show(migration::Console::Phase::waiting);
    if (std::exchange(trouble, error.message) != error.message || session)
      following.console.say(trouble + "; the export keeps trying, and will compare all keys again");
    sleep_for(kSessionPause);
  }
}

void report_cut_over(const backup::Arguments& arguments, const Target& target, const Comparison& comparison) {
  comparison.tally.warn(arguments);
  const auto age_ms = static_cast<uint64_t>((monotonic_now() - comparison.began).as_millis());
  std::string json;
  backup::JsonObject object(json);
  object.text("state", "done").flag("compared_at_cut_over", comparison.is_of_cut_over);
  comparison.tally.describe(object.number("comparison_age_ms", age_ms)).close();
  const std::string keys = counted(comparison.tally.keys, "key");
  const std::string result = comparison.is_of_cut_over
                                 ? " equals the source in " + keys
                                 : " equalled the source in " + keys + " " + std::to_string(age_ms / 1000) +
                                       " s ago, and has received all later changes";
  std::cout << (arguments.json ? json : target.name() + result + "; switch your application to it now")
            << "\n";
}

}  // namespace

Status run_follow(const backup::Arguments& arguments, const ExportOptions& options) {
  migration::await_cut_over_signal();
  const auto source = arguments.connect();
  if (!source) return backup::unwritten(source.error());
  if (Status checked = check_lost_regions(arguments, *source); !checked)
    return backup::unwritten(checked.error());
  const auto target = migration::is_url(options.target) ? open_redis(arguments, options)
                                                        : open_cluster(arguments, options, *source);
  if (!target) return backup::unwritten(target.error());
  if (Status checked = arguments.replace ? check_source_has_keys(*source, **target) : ok(); !checked)
    return backup::unwritten(checked.error());
  for (const std::string& sentence : source->cut_off_regions()) arguments.warn(sentence);
  const std::string deed = "export that " + (*target)->name() + " follows";
  backup::record_deed(*source, arguments.selection, audit::Kind::exported, "start of an " + deed, ok());
  // The console must have stopped before the result is printed.
  const Result<Comparison> compared = [&] {
    Following following{arguments, options, *source, **target};
    following.meter.lift_rate_while([&following] { return following.is_awaited(); });
    return run_sessions(following);
  }();
  backup::record_deed(*source, arguments.selection, audit::Kind::exported,
                      compared ? "cut-over of an " + deed : deed, compared);
  if (!compared) return compared.error();
  (*target)->await_replication();
  report_cut_over(arguments, **target, *compared);
  return ok();
}

}  // namespace atolldb::tools::exporting
