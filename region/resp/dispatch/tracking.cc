#include "region/resp/dispatch/tracking.h"

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

Tracking& Tracking::open(Session& session, const Node& node) {
  if (!session.tracking) session.tracking = std::make_unique<Tracking>(node.tracker, session.endpoint.handle);
  return *session.tracking;
}

Tracking::Tracking(std::shared_ptr<tracking::Tracker> of_node, uint64_t handle)
    : tracker(std::move(of_node)), cache(tracker->open(handle)) {}

Tracking::~Tracking() { tracker->close(cache.handle); }

void Tracking::turn_off() {
  tracker->stop(cache);
  settings = {};
  excepts_next_ = false;
}

tracking::Cache* Tracking::target() const { return tracker->target_of(cache); }

bool Tracking::covers_next(const Session& session) const {
  const bool is_exception = session.queued ? excepts_transaction_ : excepts_next_;
  return settings.mode == Mode::opt_in ? is_exception
                                       : is_on() && !(settings.mode == Mode::opt_out && is_exception);
}

Tracking::Reads Tracking::reads_of(const Command* command, const std::vector<BytesView>& words,
                                   const Session& session, const Node& node) const {
  Reads reads;
  if (command == nullptr || !takes(command->arity, words.size())) return reads;
  bool is_covered = covers_next(session);
  uint8_t database = session.database;
  const auto add = [&](const Command& one, const std::vector<BytesView>& arguments) {
    if (!one.has(Command::kReadOnly | Command::kScript) || one.keys.empty() || watches_keys(one)) return;
    reads.any = true;
    if (settings.mode == Mode::broadcast) return;
    reads.has_script |= one.has(Command::kScript);
    for (const KeyView key : keys_in(database, one, arguments))
      if (key.size() <= kKeyBytesMax && node.access->may(session.who, region::Need::read, key))
        reads.keys.push_back(key);
  };
  if (!session.queued && is_covered) add(*command, words);
  if (!session.queued || command->control != Control::exec) return reads;
  for (const QueuedCommand& queued : session.queued->commands()) {
    database = queued.database_after(database);
    // This command may be CLIENT CACHING YES, and tracking too much is harmless.
    is_covered |= settings.mode == Mode::opt_in && queued.command->has(Command::kOnConnection);
    if (is_covered) add(*queued.command, queued.views());
  }
  return reads;
}

// As in Redis, further CLIENT commands do not use up the exception.
void Tracking::begin(const Command* command, const Reads& reads, const Session& session, const Node& node) {
  ++commands_;
  if (reads.any) last_read_ = commands_;
  for (const KeyView key : reads.keys)
    tracker->track(cache, node.placement.partition_of_key(key), key, commands_);
  // A coordinator of version 0.5 or older does not report the keys that a script reads without naming them.
  if (reads.has_script && !node.cluster_has(Ability::format_15)) note_untracked_read(std::nullopt);
  is_executing_ = command != nullptr && command->control == Control::exec;
  if (!session.queued &&
      (command == nullptr || !command->has(Command::kOnConnection) || command->subcommands.empty()))
    excepts_transaction_ = std::exchange(excepts_next_, false);
}

void Tracking::note_untracked_read(std::optional<Bytes> key) {
  if (!is_on()) return;
  has_unknown_reads_ |= !key;
  if (key) tracker->push(cache, &tracking::Cache::pending, {*std::move(key), commands_});
}

}  // namespace atolldb::resp
