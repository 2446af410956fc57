// `atoll export --follow`: runs sessions until one of them reaches the cut-over. Whatever may pass, such as a
// restart of the target, ends a session, and the next session compares all keys again.

#include <algorithm>
#include <utility>

#include "tools/atoll/backup/load_steps.h"
#include "tools/atoll/export/session.h"

namespace atolldb::tools::exporting {
namespace {

constexpr Duration kSessionPause = Duration::millis(500);

Status check_lost_regions(const backup::Arguments& arguments, const backup::Cluster& source) {
  const auto& regions = source.topology().regions;
  for (const std::string& name : arguments.lost_regions)
    if (name == source.region().name || std::ranges::count(regions, name, &topology::Region::name) == 0)
      return {Errc::invalid, "found --lost-region " + name + ", expected a region of the source other than " +
                                 source.region().name + ", which is being read"};
  return ok();
}

// An empty source suggests that the source and the target have been swapped.
Status check_source_has_keys(const backup::Cluster& source, const Target& target) {
  backup::Meter meter("checking");
  const auto has_keys = backup::has_keys(source, target.selection(), meter);
  if (!has_keys || *has_keys) return has_keys ? ok() : has_keys.error();
  return {Errc::refused, "the source has no selected keys, so --replace would only delete the keys of " +
                             target.name() + "; -t names the source"};
}

// --replace applies only to the first session. Keys that appear later may belong to a running application.
Result<Tally> run_sessions(Following& following) {
  std::string trouble;
  for (bool is_first = true;; is_first = false) {
    auto session = Session::begin(following, is_first && following.arguments.replace);
    if (!session && is_first) return backup::unwritten(session.error());
    Result<Tally> tally = session ? session->run() : session.error();
    const Status released = tally ? following.claim.release() : tally.error();
    if (released) return tally;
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

void report_cut_over(const backup::Arguments& arguments, const Target& target, const Tally& tally,
                     bool is_compared) {
  tally.warn(arguments);
  std::string json;
  backup::JsonObject object(json);
  object.text("state", "done").flag("compared", is_compared);
  (is_compared ? tally.describe(object) : object).close();
  const std::string result = is_compared ? " equals the source in " + counted(tally.keys, "key")
                                         : " has received all changes, and was not compared";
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
  // The console must have stopped before the result is printed.
  const Result<Tally> tally = [&] {
    Following following{arguments, options, *source, **target};
    return run_sessions(following);
  }();
  if (!tally) return tally.error();
  (*target)->await_replication();
  report_cut_over(arguments, **target, *tally, !options.skips_comparison);
  return ok();
}

}  // namespace atolldb::tools::exporting
