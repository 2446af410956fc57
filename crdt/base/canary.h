#pragma once
// Canaries are deliberate bugs that a test build can switch on, one at a time, to prove that the checkers
// find them. Each bug is one `canary(...)` call in the code. The test build (tests/canaries) recompiles the
// files with such calls under ATOLL_CANARIES; elsewhere the call is constant false, and the compiler removes
// the bug. Headers must not call canary(), because the test build would then link both variants of their
// code. `atoll-sim-canaries --table` prints which checker catches which canary.

#include <cstdint>

namespace atolldb {

// Each entry gives a canary's name, and describes its bug.
#define ATOLL_CANARY_LIST(X)                                                                                \
  X(acknowledge_at_w_minus_1, "a write is settled when W-1 replicas have it")                               \
  X(acknowledge_before_sync, "a replica acknowledges what its log has not synced")                          \
  X(append_below_the_promise, "a replica takes an append below the epoch that it has promised")             \
  X(promise_not_logged, "a promise is not in the log")                                                      \
  X(promise_counts_too_early, "a promise counts before what it names has been fetched")                     \
  X(takeover_by_one, "a candidate is active with its own promise alone")                                    \
  X(takeover_settles_all, "what a takeover finds counts as settled, and is not counted anew")               \
  X(read_without_confirming, "a read is answered without asking whether the epoch stands")                  \
  X(confirmed_before_the_read, "a confirmation from before the read counts")                                \
  X(promise_of_any_epoch_confirms, "a forwarded read counts as confirmed whatever its sender has promised") \
  X(promise_confirms_later_reads, "the promise of a forwarded read counts for other reads too")             \
  X(promise_of_write_ignored, "a guarded write without effect is answered after a later read")              \
  X(write_needs_no_promise, "a forwarded write without effect is answered unconfirmed")                     \
  X(late_message_delivered, "a published message is delivered after a later one, or again")                 \
  X(event_before_commit, "a keyspace notification is published before its update is committed")             \
  X(expired_without_watermark, "a coordinator reports a key as expired by its own clock alone")             \
  X(rewrite_hides_expiry, "a write before the handover of events arrives hides its key's expiry")           \
  X(successor_repeats_expired, "a new coordinator reports the expiries that its predecessor has reported")  \
  X(extended_ttl_not_awaited, "a key whose TTL was extended is not looked at again when it falls due")      \
  X(home_zone_ignored, "the replicas of the home zone are not preferred as coordinators")                   \
  X(distance_ignored, "a stretched region has the timers of a local network")                               \
  X(unknown_is_nobody, "a node whose subscriptions are not known gets no messages")                         \
  X(outdated_copy_is_current, "the subscriptions of a node that was down count as known")                   \
  X(pause_outdates_no_copy, "a node trusts its copies of subscriptions after its own pause")                \
  X(queued_chunk_is_current, "a chunk that was sent before an outage makes a copy current")                 \
  X(woken_node_serves_at_once, "a node publishes after its pause without hearing from its peers")           \
  X(copy_takes_any_chunk, "a copy of subscriptions goes on behind a chunk that was lost")                   \
  X(copy_skips_tombstones, "a copy of subscriptions goes on without the tombstones that it needs")          \
  X(link_outlives_process, "a restarted node keeps the subscribers of its earlier process")                 \
  X(subscribed_before_known, "SUBSCRIBE is answered before the region's nodes know of it")                  \
  X(new_process_publishes_at_once, "a node publishes before it has heard of the other nodes")               \
  X(read_before_settled, "a read shows what is not settled")                                                \
  X(sum_before_settled, "an increment tells a sum of which others are not settled")                         \
  X(deposed_is_rejected, "what a deposed coordinator had in work is answered as rejected")                  \
  X(adds_in_any_order, "an add is logged without the add before it")                                        \
  X(receipt_not_kept, "a replica applies a write and drops its receipt")                                    \
  X(superseded_receipt_counts, "the receipt of a superseded write says that the write took effect")         \
  X(guarded_without_verdict, "a plain write with a receipt is merged before its commit")                    \
  X(batch_drops_guarded_write, "a guarded write in a batch is answered, but left out of the update")        \
  X(inquiry_passes_pending, "an inquiry is answered while a write of its key awaits its verdict")           \
  X(cancelled_write_runs, "a delayed write runs although an inquiry has cancelled it")                      \
  X(receipts_not_exchanged, "a sync brings writes without their receipts")                                  \
  X(refusal_not_recorded, "a failed precondition leaves no reply record, so a retry may write")             \
  X(context_names_later_write, "a later write shares the dot that a PUT returns as its context")            \
  X(forgotten_receipt_cancels, "a write whose receipt was forgotten counts as never made")                  \
  X(overtaken_request_runs, "a request is repeated after a later write of its connection and key")          \
  X(request_id_not_kept, "an increment is committed without its request id")                                \
  X(request_ids_not_exchanged, "a complete exchange brings no request ids")                                 \
  X(retry_runs_early, "a retry runs before every replica has reported")                                     \
  X(digest_runs_as_source, "a coordinator runs a forwarded script whose source it lacks")                   \
  X(forwarded_twice, "a forwarded frame that comes twice runs twice")                                       \
  X(old_disk_votes, "a disk that is not the latest is not asked about")                                     \
  X(actor_kept, "the actor is kept over a restart")                                                         \
  X(dot_forgotten, "a restart forgets some dots")                                                           \
  X(damaged_row_absent, "a damaged row counts as absent")                                                   \
  X(outbox_dropped, "what waits for a region counts as received when it answers")                           \
  X(sibling_dropped, "a merge keeps one sibling")                                                           \
  X(wall_clock_first, "a later wall clock wins over what it had been seen by")                              \
  X(clock_before_rows, "an exchange joins its clock before its rows")                                       \
  X(clock_before_range, "an exchange's clock counts for ranges that have not arrived")                      \
  X(exchange_ends_early, "an exchange ends with its first chunk")                                           \
  X(absent_not_spoken_for, "an exchange says nothing of rows that its sender does not have")                \
  X(scan_strips_all, "rows are stripped of more than a running scan's clock covers")                        \
  X(remove_without_dot, "a remove is merged and its dot is not")                                            \
  X(context_not_kept, "what a late update had superseded is forgotten")                                     \
  X(clear_by_element, "a clear voids the elements that are there, and none that come late")                 \
  X(cleared_row_shown, "what a clear has excluded is shown until its row has gone")                         \
  X(sweep_ends_early, "of a large collection that is cleared, the first rows go")                           \
  X(sweep_not_kept, "a restart forgets what is being cleared")                                              \
  X(contexts_of_rows_merged, "what was seen of one element counts as seen of all")                          \
  X(set_leaves_totals, "a set does not say which adds it has seen")                                         \
  X(baseline_of_another_start, "a baseline counts for a total that started after it")                       \
  X(journal_dropped, "an overwritten sibling that nobody was shown is not written down")                    \
  X(sketch_of_winner_alone, "of concurrent HyperLogLogs, only the latest counts")                           \
  X(sketch_expires_alone, "a HyperLogLog ignores the later TTL of a concurrent write")                      \
  X(restore_drops_others, "what is written back takes siblings along that nobody was shown")                \
  X(restore_leaves_no_mark, "a lost sum that is written back can be written back again")                    \
  X(removed_returns, "a dot that the clock covers and no row holds is taken for new")                       \
  X(element_kept, "of what both sides hold, nothing is voided")                                             \
  X(digest_left, "a row that goes stays in the digest")                                                     \
  X(siblings_left, "a set supersedes the value that is shown, and no other sibling")                        \
  X(context_of_the_future, "what a client's context names counts as seen, held or not")                     \
  X(index_keeps_old_score, "a member whose score changes keeps its place in the index")                     \
  X(index_shows_removed, "ranges show members that have expired or were cleared")                           \
  X(latest_bound_wins, "a later ZADD GT lowers a concurrent higher score")                                  \
  X(bound_removes_increments, "ZADD GT takes increments away from a concurrent higher score")               \
  X(decimal_baseline_ignored, "decimal increments that were removed count again")                           \
  X(field_keeps_totals, "a field that is set does not say which adds it has seen")                          \
  X(promise_asked_once, "a candidate asks once for each promise")                                           \
  X(fenced_goes_on, "a coordinator does not hear that it is deposed")                                       \
  X(replica_not_exchanged, "a replica that lacks what the outbox has lost is not told")                     \
  X(region_not_exchanged, "a region that lacks what the outbox has lost is not told")                       \
  X(delete_not_waited_for, "a read that finds nothing does not wait for the delete")                        \
  X(request_id_of_elsewhere, "a request id of another region is taken")                                     \
  X(random_not_of_the_seed, "something random does not come from the seed")                                 \
  X(memory_from_one, "a node that lost its memory votes again after one exchange")                          \
  X(clocks_up_are_majority, "the clocks of the nodes that are up count as a majority")                      \
  X(restart_forgets_time, "a restarted node does not know the time that was agreed")                        \
  X(latest_clock_guessed, "after a reboot, the latest of the clocks that disagree is believed")             \
  X(guessed_time_serves, "a rebooted node serves by clocks that may all be wrong")                          \
  X(outage_uses_lead, "an outage of all machines extends TTLs by the lead")                                 \
  X(outdated_lead_resumed, "a rebooted node brings back a lead that its peers have used up")                \
  X(data_time_stands_still, "TTLs stand still after most clocks were set back")                             \
  X(lead_never_shrinks, "clocks that go back and forward again expire keys")                                \
  X(future_stamp_spreads, "one node's timestamp in the future becomes the time of all regions")             \
  X(wall_clock_unbounded, "a node far ahead of the others stamps with its own clock")                       \
  X(remove_by_name, "an element that was removed stays out, whoever adds it anew")                          \
  X(stamps_alone, "of two values with equal stamps the first in the row wins")                              \
  X(failed_sync_ignored, "a sync that failed counts as done")                                               \
  X(refused_write_counts, "a write to the log that the disk refused counts as done")                        \
  X(checksum_without_place, "a log record verifies at any place and in any life")                           \
  X(tail_not_synced, "what recovery has read counts as durable as it lies there")                           \
  X(rows_before_records, "a checkpoint does not wait until its records are synced")                         \
  X(start_waits_for_regions, "a node that starts waits for every other region")                             \
  X(verdict_without_epoch, "of two verdicts the one that came first counts")                                \
  X(takeover_gives_no_verdict, "a takeover does not judge what came to light late")                         \
  X(late_condition_holds, "a conditional write that comes late holds, whatever is there now")               \
  X(verdict_overtaken, "requests overtake a conditional write whose verdict is not settled")                \
  X(rivals_both_hold, "a takeover lets two writes hold of which neither saw the other")                     \
  X(rivals_by_key, "two writes of a group are rivals only if they begin with the same key")                 \
  X(rivals_within_epoch, "two writes that one epoch has made on different keys are rivals")                 \
  X(arrival_passes_context, "an update of another region enters before what it had seen")                   \
  X(arrival_passes_own_group, "an update of another region passes a waiting update of its group")           \
  X(held_without_pending, "a batch for another region does not name its sender's pending writes")           \
  X(wanted_ignored, "a stream does not send the updates that its receiver misses out of turn")              \
  X(arrival_logged_early, "a replica logs another region's update before the uncommitted earlier ones")     \
  X(pending_logged_early, "a replica logs a pending write before other regions' uncommitted updates")       \
  X(far_scan_anywhere, "a replica with holes serves a sync to another region")                              \
  X(outcome_enters_no_epoch, "a verdict that is carried out says nothing of its epoch")                     \
  X(entered_not_logged, "a replica forgets an epoch that has only served reads")                            \
  X(read_before_entered, "a coordinator answers a read before its log has its epoch")                       \
  X(verdicts_without_readers, "a takeover gives verdicts without hearing from the readers")                 \
  X(ring_awaits_applied, "a ring change waits until the followers have applied every commit")               \
  X(pause_awaits_queues, "a handover waits for all queued requests, however many they are")                 \
  X(ring_forgets_entered, "a new ring need not know which epoch has entered")                               \
  X(full_disk_refuses_pending, "a full replica refuses the pending write that blocks a key")                \
  X(full_disk_keeps_pending, "a full replica does not apply a committed write")                             \
  X(full_quorum_gets_writes, "a coordinator begins writes that only full replicas can commit")              \
  X(write_passes_inherited, "a write begins while an inherited write of its group is pending")              \
  X(scan_misses_inherited, "a scan misses the writes that wait for a takeover's verdicts")                  \
  X(takeover_opens_early, "a takeover tells outcomes before W logs have all its verdicts")                  \
  X(late_drop_ignored, "a takeover asks for no sync of outcomes that its log drops later")                  \
  X(dropped_outcomes_ignored, "a takeover opens without the outcomes that its log has dropped")             \
  X(token_ignored, "what a session has seen in another region is not asked for")                            \
  X(marker_joined_before_rows, "a marker counts as covered before what it names is here")                   \
  X(silent_region_forgotten, "what a region has of one that is gone is told to nobody")                     \
  X(conflict_not_listed, "the index of conflicts leaves out updates of other regions")                      \
  X(expired_shown, "reads show what has expired until it is removed")                                       \
  X(expiry_forgets_values, "EXPIRE does not say which values it is about")                                  \
  X(exchange_without_timers, "an exchange brings no deadlines that EXPIRE has given")                       \
  X(deadline_not_indexed, "a key that expires is not found when its time has come")                         \
  X(timer_outlives_write, "the EXPIRE of a counter outlives a SET, and takes later increments")             \
  X(write_removes_expired, "a write removes what has expired in its own view")                              \
  X(anchor_not_kept, "a write removes an expired anchor, so items that its TTL had not seen come back")     \
  X(removal_ends_longer_ttl, "items lose their TTL when a shorter concurrent TTL is removed")               \
  X(baseline_without_anchor, "an expired anchor goes with the total that a new life has continued")         \
  X(field_timer_takes_unseen, "the TTL of a hash field ends a concurrent write of that field")              \
  X(field_timer_spares_total, "an increment that is concurrent with the first HEXPIRE never expires")       \
  X(kept_ttl_not_extended, "a write that keeps a TTL cancels a concurrent extension")                       \
  X(first_ttl_ignored, "a write that keeps a TTL cancels a concurrent first TTL")                           \
  X(created_value_ignores_ttl, "a string that APPEND has created outlives a concurrent value's TTL")        \
  X(early_timer_removed, "a delete takes the TTL from a value that has not arrived")                        \
  X(delete_mark_ignored, "an EXPIRE ends a collection that was deleted and created concurrently")           \
  X(kept_anchor_extended, "a deleted item that stays as an anchor comes back with an extended TTL")         \
  X(heard_life_removed, "a life whose TTL a region may have extended is removed as surplus")                \
  X(timer_forgets_overwritten, "an EXPIRE that overtakes an overwrite ends the old value's TTL")            \
  X(timer_removal_overtakes, "the removal of a field's timer overtakes the field's overwrite")              \
  X(twin_with_older_revision, "a clone gets no answer while the original has an older revision")            \
  X(timer_takes_unseen, "a TTL removes what was written after a delete that it had not seen")               \
  X(expiry_not_journalled, "a TTL removes a concurrent write without a record")                             \
  X(removal_stops_waiting, "a key is removed after a day, although a silent region has extended its TTL")   \
  X(expired_not_raised, "an answer that a key has expired binds no later coordinator")                      \
  X(session_raises_no_stamp, "what a session was told has expired may be there elsewhere")                  \
  X(stamps_above_lost_ids, "after lost disks, live keys count as expired for a minute")                     \
  X(removal_by_deposed, "a coordinator that is cut off removes what its successor has prolonged")           \
  X(removal_waits_for_nobody, "a region removes a key that another one has prolonged")                      \
  X(baseline_dropped_early, "what a delete had observed of a total is forgotten at once")                   \
  X(baselines_stay, "what a delete had observed of a total is kept for ever")                               \
  X(horizon_by_some, "a horizon does not wait for what a former coordinator may yet bring")                 \
  X(horizon_not_awaited, "a horizon counts before all that it speaks of is here")                           \
  X(dead_connection_kept, "a connection that carries nothing stays as long as it stands")                   \
  X(slow_link_is_silent, "a frame that takes long to cross counts as silence")                              \
  X(detour_without_answer, "a node takes a detour that no probe has come back on")                          \
  X(one_candidate_only, "a search for a detour probes the same forwarder every time")                       \
  X(detour_not_followed, "a node that hears its peer directly does not answer on its detour")               \
  X(detour_counts_as_direct, "a relayed frame counts as a sign of a working direct link")                   \
  X(direct_link_untried, "no heartbeats try the direct link beside a detour")                               \
  X(detour_kept, "a detour stays when the direct link works again")                                         \
  X(lost_forwarder_kept, "a detour stays when its forwarder is gone")                                       \
  X(slow_leg_is_lost, "a slow link to the forwarder ends a detour")                                         \
  X(far_leg_unreported, "a forwarder does not report that its other link is slow")                          \
  X(new_process_answers, "a node that has just started answers probes")                                     \
  X(relayed_for_anybody, "a forwarder relays frames that are not its sender's own")                         \
  X(any_origin_is_vouched_for, "a forwarder may speak for nodes of the receiver's region")                  \
  X(heartbeats_suffice, "a node that sends heartbeats counts as well, whatever it says")                    \
  X(returned_node_is_current, "a node that returns is a candidate before it has caught up")                 \
  X(catch_up_floods_link, "each partition fills its own window for a node that is catching up")             \
  X(catch_up_ends_early, "a returned node gets a partition back while it lags in others")                   \
  X(withdraws_unheard, "a stopping node redirects clients before the others know that it stops")            \
  X(timeout_stays_longest, "a node with a steady rhythm is waited for as long as any")                      \
  X(rhythm_not_learned, "a node that often stalls gets no longer timeout")                                  \
  X(timeout_without_floor, "a steady rhythm makes the timeout as short as it likes")                        \
  X(own_pause_counts, "a node that was paused takes the others for silent")                                 \
  X(increment_waits_for_all, "an increment in flight waits for a replica that is down")                     \
  X(cut_off_node_waits, "a node without a quorum lets each request wait until its timeout")                 \
  X(half_merged_is_read, "requests see a key between the steps of a large update")                          \
  X(half_merged_is_kept, "a checkpoint begins between the steps of a large update")                         \
  X(half_merged_is_scanned, "an exchange begins between the steps of a large update")                       \
  X(changed_field_not_named, "a large map's clear misses a field that has become a counter")                \
  X(local_read_passes_pending, "a local read misses a write that its replica has acknowledged")             \
  X(behind_replica_answers, "a replica that knows that it is behind answers a read with R = 1")             \
  X(read_repair_not_asked, "a read that finds its replica behind asks for nothing")                         \
  X(write_follows_unrecorded, "a write leaves behind a request of its key that may leave no receipt")       \
  X(ways_overtake, "a read with R = 1 overtakes its connection's write of the key")                         \
  X(weak_reply_before_sync, "a write with W = 1 is acknowledged before its log is synced")                  \
  X(lone_write_enters_epoch, "a lone write is logged under its candidate's epoch")                          \
  X(lone_without_promise, "a replica writes alone under its old coordinator's epoch")                       \
  X(lone_id_of_any_epoch, "a lone replica counts an increment whose id names another epoch")                \
  X(horizon_without_acks, "a horizon does not wait for a replica that may write alone")                     \
  X(increments_hinted, "a replica that leaves hands off increments that may have run again")                \
  X(weak_writes_filled, "a replica that leaves the ring drops its increments with W = 1")                   \
  X(weak_retry_in_new_ring, "a new ring repeats an increment with W = 1 of the old ring")                   \
  X(late_total_whole, "a late running total counts although its beginning was deleted")                     \
  X(deleted_increment_hinted, "a replica hands off an increment that it has deleted")                       \
  X(backlog_sync_unweighed, "a sync replaces a backlog although the sync is larger")                        \
  X(heir_alone_has_sync, "a coordinator hands over before W followers have a long sync")                    \
  X(delegated_sync_awaited, "a coordinator waits for ever for followers that cannot fetch a sync")          \
  X(sync_never_postponed, "a coordinator merges a long sync while a replica restarts")                      \
  X(sync_postponed_for_ever, "a long sync waits for ever for a failed replica")                             \
  X(ring_moves_during_sync, "a ring change holds an election while followers fetch a sync")                 \
  X(dump_shows_later_writes, "the snapshot of a partition keeps no earlier rows")                           \
  X(spilled_row_preserved_again, "a snapshot replaces a spilled row by a later version")                    \
  X(backlog_sync_awaited, "a stream waits for ever for the sync that replaces its backlog")                 \
  X(backlog_sync_assumed, "a backlog counts as delivered once its sync is offered")                         \
  X(hint_without_predecessor, "a sloppy write is hinted although it follows what one disk has")             \
  X(hint_acknowledged_before_sync, "a stand-in acknowledges a hint that its log has not synced")            \
  X(hint_dropped_early, "a hint is dropped before its update is committed")                                 \
  X(weak_writes_left_behind, "a replica that leaves the ring erases its weak writes")                       \
  X(filler_by_some, "an update is given up although a silent replica may have it")                          \
  X(fold_of_running_start, "a start is folded while its process runs")                                      \
  X(fold_without_the_silent, "a fold does not wait for a node that is down")                                \
  X(fold_without_other_regions, "a fold does not ask the replicas of other regions")                        \
  X(fold_over_differences, "a replica agrees to a fold although it has other updates")                      \
  X(fold_over_hints, "a start is folded while a hint of it waits")                                          \
  X(fold_during_change, "a start is folded while the topology changes")                                     \
  X(fold_before_its_updates, "a replica takes a floor without the updates beneath it")                      \
  X(fold_after_lost_disk, "a fold does not wait for the operator after a lost disk")                        \
  X(strays_stay, "an outdated disk keeps updates that a fold has given up")                                 \
  X(filler_was_counted, "the request id of a folded dot proves its increment")                              \
  X(starts_in_clocks_unsaid, "a node that returns may start beneath its floor")                             \
  X(unconfirmed_start_stays_low, "a region's cold copy may start beneath its floor")                        \
  X(totals_fold_before_horizon, "totals are folded while a delete of some is on its way")                   \
  X(context_splits_totals, "an old context or backup may name a part of folded totals")                     \
  X(old_totals_count_as_intact, "a restore skips a counter that has some of the backup's old totals")       \
  X(first_start_is_folded, "a fold includes the totals that a delete may have cut")                         \
  X(promises_from_one_ring, "while two rings count, a takeover asks the new one alone")                     \
  X(writes_in_one_ring, "while two rings count, a write is in one of them")                                 \
  X(ring_begins_unlearned, "replicas that are to come count before they have anything")                     \
  X(ring_begins_without_data, "a ring counts alone before it has all that is settled")                      \
  X(old_ring_goes_on, "a ring ends before its replicas know that")                                          \
  X(way_back_direct, "a change that is taken back ends without asking the other ring")                      \
  X(who_has_left_is_heard, "what a replica says counts after it has left")                                  \
  X(leaver_is_synced, "a sync with a replica goes on after that replica has left the ring")                 \
  X(old_disk_of_leaver_stays, "an older disk keeps what its node had before it left the ring")              \
  X(empty_disks_vouch, "an empty disk joins on the word of another empty disk")                             \
  X(pending_write_stays_fresh, "the conflict index overlooks what arrives while a write is pending")        \
  X(deposed_write_unexpected, "the conflict index overlooks a write that follows a later epoch's Progress") \
  X(who_has_left_remembers, "a replica that comes back goes on with what it had")                           \
  X(lost_disk_after_an_undo, "a replica that loses its disk while its arrival is undone votes at once")     \
  X(lost_disk_of_a_newcomer, "a new replica that has lost its disk votes at once")                          \
  X(old_ring_forgets_out, "a node that comes back counts in the ring that it had left")                     \
  X(minority_counts_silence, "a node that reaches few others counts their silence")                         \
  X(one_witness_takes_out, "a node goes out that one other node misses")                                    \
  X(node_returns_at_once, "a node comes back into the ring as soon as it is heard")                         \
  X(out_by_hand_returns, "a steward brings back a node that an operator has taken out")                     \
  X(hold_ignored, "a steward takes out a node that is held")                                                \
  X(out_beyond_a_third, "a steward takes out more than a third of a region")                                \
  X(whole_zone_goes_out, "a steward takes out all nodes of a zone")                                         \
  X(steward_fills_disks, "a steward gives partitions to nodes without room")                                \
  X(steward_begins_what_cannot_end, "a steward begins a change that needs a dead node")                     \
  X(steward_ends_change_early, "a steward ends a change before its partitions have arrived")                \
  X(stalled_change_stays, "a steward does not undo a change whose newcomer has died")                       \
  X(steward_ignores_accepted, "a steward proposes its own revision over an accepted one")                   \
  X(steward_completes_any_file, "a steward completes an operator's interrupted change")                     \
  X(stewards_proposal_stays, "nobody completes the proposal of a steward that has stopped")                 \
  X(steward_overwrites_edited_file, "a steward's revision replaces a file edited by hand")                  \
  X(newcomers_vote, "replicas that are to come are counted as if they had arrived")                         \
  X(learners_get_all, "replicas that are to come get what may yet be lost")                                 \
  X(steps_ignored, "a walk that has passed as many entries as it may goes on")                              \
  X(late_dots_stay, "an exchange by difference leaves what came late to an equal leaf")                     \
  X(pending_set_misses_arrival, "a committed SET replaces a value that has arrived while it was pending")   \
  X(plain_set_on_another_clock, "a follower writes a finished row whatever it had seen itself")             \
  X(script_on_unsettled_rows, "a script runs on updates that a takeover may lose")                          \
  X(script_without_verdict, "a script that comes to light late takes effect")                               \
  X(cancelled_script_writes, "a script that has to start again keeps its earlier writes")                   \
  X(arrival_enters_busy_key, "another region's update changes the key of a paused script")                  \
  X(arrival_blocks_other_keys, "an update that waits for a script delays those of other keys")              \
  X(failed_script_writes, "what a script wrote before its error takes effect")                              \
  X(watch_misses_plain_set, "a plain SET does not count as a change of a watched key")                      \
  X(watch_misses_arrivals, "an update of another region does not count as a change of a watched key")       \
  X(watch_survives_takeover, "a watch holds under a later coordinator")                                     \
  X(transaction_overtaken, "requests pass a large transaction of their key between its steps")              \
  X(transaction_on_unsettled_rows, "a transaction does not wait for its key's uncommitted writes")          \
  X(watch_on_unsettled_rows, "WATCH is answered at once, and not like a read")                              \
  X(group_order_by_key, "a pipeline keeps its order only on each key of a group")                           \
  X(hidden_key_is_read, "a key that a transaction has updated and still locks can be read")                 \
  X(refusal_is_ordinary, "a transaction goes on after a command has exceeded a limit")                      \
  X(entry_overtakes_job, "a pipelined push does not wait for earlier writes of other groups")               \
  X(entry_follows_failure, "a pipelined push goes ahead after an earlier write has failed")                 \
  X(forward_passes_reconnect, "a request overtakes one that is on a broken connection")                     \
  X(held_member_is_free, "requests do not wait for the move that holds their member")                       \
  X(draft_takes_pending_key, "a draft uses a further key whose conditional write is pending")               \
  X(draft_takes_uncommitted_key, "a draft writes what it has read from an uncommitted further key")         \
  X(undone_draft_has_no_places, "younger writes pass a request that waits for several keys")                \
  X(places_without_tickets, "requests on several keys also wait for younger ones")                          \
  X(paused_draft_has_one_key, "writes change the further keys of a paused draft")                           \
  X(write_passes_pending_reader, "a write changes a key that a pending update has only read")               \
  X(arrival_reserves_nothing, "scripts take turns on the keys of a deferred update")                        \
  X(reservation_ends_early, "scripts take turns in stopping a group's stream")                              \
  X(set_extends_life, "the expiry of an overwritten key always restarts a draft")                           \
  X(expiry_restarts_for_ever, "a draft blocks its group until all its keys have expired")                   \
  X(watch_covers_one_key, "a transaction ignores the watches on its further keys")                          \
  X(answer_awaits_one_key, "a read of several keys shows an uncommitted write")                             \
  X(listing_takes_no_group, "keys are added while a paused draft lists the keys")                           \
  X(further_key_never_expires, "a paused draft revives a further key that has expired")                     \
  X(open_draft_holds_nothing, "writes do not wait for the open draft of their key")                         \
  X(lost_draft_commits, "a transaction whose open draft has been lost is acknowledged")                     \
  X(move_removes_later_addition, "a move removes a member that was added again since the move read it")     \
  X(batch_without_verdict, "a push or pop that comes to light late takes effect")                           \
  X(batch_on_stored_rows, "the pops of a batch do not see each other")                                      \
  X(push_by_clock_alone, "a push ignores an item whose region's clock is ahead")                            \
  X(list_version_without_region, "lists that two regions replace in one millisecond are mixed")             \
  X(losing_list_not_journalled, "a write drops a hidden version of its list without a record")              \
  X(pop_uncovers_losing_list, "a pop leaves the hidden versions of its list in place")                      \
  X(stream_has_one_cursor, "a consumer group reads all lanes from its last delivered id")                   \
  X(stream_in_any_order, "a region's additions and deliveries overtake each other")                         \
  X(stream_reuses_lane, "a region has the same lane again after a DEL")                                     \
  X(stream_cursors_span_gaps, "concurrent cursors of a group merge by their maximum")                       \
  X(stream_cursor_trusted, "a cursor counts without the deliveries of other regions before it")             \
  X(stream_holes_forgotten, "a group skips the entries that return at the head of a lane")                  \
  X(stream_doubts_all, "a missing delivery makes a region repeat all earlier ones")                         \
  X(stream_copy_skips_holes, "a copy of a group skips the entries in its cursors' holes")                   \
  X(stream_return_ignored, "a group skips the entries that are put back behind its cursor")                 \
  X(stream_return_hides_gap, "a group skips the additions that a put-back has overtaken")                   \
  X(stream_fork_ignored, "a group skips the entries that a region has lost and got back")                   \
  X(stream_run_continued, "a new coordinator continues the run of its predecessor")                         \
  X(stream_ancestor_dropped, "a run forgets the ancestor at which an idle group stands")                    \
  X(stream_top_expires, "an expired top is removed before the entries of its lane")                         \
  X(stream_hole_closed, "a cursor with many holes closes one that has an expired entry")                    \
  X(stream_deletion_trusted, "a cursor counts without the XDEL that has made it skip an entry")             \
  X(stream_put_back_silent, "a put-back into an unknown lane begins no run")                                \
  X(stream_hidden_twin_acked, "an XACK also counts for an expired or absent entry with that id")            \
  X(stream_twins_share_ack, "one XACK ends the deliveries of two entries with the same id")                 \
  X(pending_overtakes_top, "a pending entry overtakes the entry of a former coordinator")                   \
  X(stream_put_back_doubles, "a put-back adds an entry that another lane has")                              \
  X(stream_put_back_repeats, "a group delivers restored entries that it had processed")                     \
  X(stream_rewind_undone, "the deliveries before an XGROUP SETID still count")                              \
  X(stream_wakes_by_last_id, "a late entry wakes no reader of a group")                                     \
  X(pending_dropped_early, "a claim takes an entry that has not arrived for deleted")                       \
  X(woken_client_overtaken, "a later pop takes the item for which a client was woken")                      \
  X(read_passes_woken_move, "a read of a list does not wait for a woken move to that list")                 \
  X(batch_hides_pushed_item, "a push and a pop share an update although a client waits")                    \
  X(put_back_without_baselines, "a restored sum leaves the increments that it includes")                    \
  X(put_back_with_fresh_stamps, "restored values get the timestamp of the restore")                         \
  X(put_back_without_verdict, "a deposed coordinator's restored sum takes effect")                          \
  X(script_sum_in_value, "a script's increment behind its SET becomes part of the value")                   \
  X(lost_updates_pulled_once, "a region that cannot pull its lost updates at once never does")              \
  X(missing_updates_stay, "updates that a replica lacks and nobody sends are not fetched")                  \
  X(lag_is_a_difference, "updates that are still being sent count as a lasting difference")                 \
  X(new_region_votes_empty, "the nodes of a new region vote without having fetched the data")               \
  X(region_opens_behind, "a new region serves before it has what the others had acknowledged")              \
  X(deposed_leader_reports, "a region's step relies on the report of a deposed coordinator")                \
  X(step_misses_uncommitted, "a region's step ignores what a new coordinator has yet to commit")            \
  X(step_misses_inherited, "a region's step ignores the pending writes of a new coordinator")               \
  X(step_awaits_lost_update, "a region's step waits for an update that no coordinator has")                 \
  X(closed_region_serves, "a region that is being removed goes on taking writes")                           \
  X(region_leaves_users, "a region is removed before another one has its changes of users")                 \
  X(region_leaves_early, "a region is removed before the others have its writes")                           \
  X(region_leaves_weak_writes, "a region's removal ignores a node that is restarting")                      \
  X(region_leaves_hints, "a region is removed before its stand-ins have handed off their hints")            \
  X(departed_not_passed_on, "the updates of a departed region stay in the regions that have them")          \
  X(levelling_ends_early, "a departed region is forgotten before its updates are everywhere")               \
  X(removal_overtakes, "the removal of an expired key overtakes a third region's updates")                  \
  X(removal_waits_for_gone, "expired keys wait for a region that is gone")                                  \
  X(gone_actors_stay, "rows wait for ever for updates that were lost with a region")                        \
  X(frontier_of_deposed, "a wait trusts the version vector of a deposed coordinator")                       \
  X(frontier_of_committed, "a wait omits the updates that a new coordinator has yet to commit")             \
  X(uncommitted_copy_confirms, "a region confirms updates that it has not committed")                       \
  X(any_answer_confirms, "the confirmation of an earlier write counts for later writes")                    \
  X(question_not_repeated, "a wait never asks the other regions again")                                     \
  X(estimated_time_is_safe, "the safe moment rests on the estimated age of a dropped update")               \
  X(unsent_writes_are_safe, "a region reports writes as replicated that it has not sent")                   \
  X(later_grant_wins, "a grant with a higher counter wins against a concurrent revocation")                 \
  X(new_user_inherits_grants, "a new user gets what was granted to a removed user of that name")            \
  X(unseen_revocation_pruned, "a revocation is dropped before all nodes have it")                           \
  X(restarted_node_has_users, "a new process is taken to have the users of its predecessor")                \
  X(users_on_one_disk, "a change of users is acknowledged by one node of several")                          \
  X(flood_drops_quiet_user, "a full kind of events drops its oldest event, whoever has caused it")          \
  X(asker_digest_ignored, "a node does not notice that a peer who asks for events has new ones")            \
  X(anonymous_event_wins, "the record of a topology change without a user replaces the one with a user")    \
  X(feed_never_behind, "the feed serves a reader that has seen more than the coordinator")                  \
  X(feed_skips_gaps, "the feed passes over updates that have no entry")                                     \
  X(feed_replies_before_commit, "a page of the feed shows uncommitted updates")                             \
  X(feed_indexes_when_logged, "the feed reports a conditional write before it is applied")                  \
  X(feed_clear_as_items, "the feed reports only the items that a clear names")                              \
  X(feed_ignores_repairs, "repaired rows cause no reset of the feed")                                       \
  X(feed_extension_as_items, "the feed omits the items that a longer TTL brings back")                      \
  X(feed_resets_on_folds, "the feed takes the fillers of a fold for a gap")                                 \
  X(any_rows_win, "a replica takes different rows from any other, whatever the vote says")                  \
  X(late_by_present_clock, "what came while an exchange was asked for does not count as late")              \
  X(shared_read_unconfirmed, "a read of several keys is answered without asking whether the epochs stand")  \
  X(shared_read_uncommitted, "a read of several keys shows an uncommitted update")                          \
  X(read_ahead_overtakes, "a pipelined read shows an older state of its group than an earlier read")

enum class Canary : uint16_t {
  none,
#define ATOLL_CANARY_NAME(name, what) name,
  ATOLL_CANARY_LIST(ATOLL_CANARY_NAME)
#undef ATOLL_CANARY_NAME
};

struct CanaryText {
  Canary canary;
  const char *name, *what;
};
inline constexpr CanaryText kCanaries[] = {
#define ATOLL_CANARY_TEXT(name, what) {Canary::name, #name, what},
    ATOLL_CANARY_LIST(ATOLL_CANARY_TEXT)
#undef ATOLL_CANARY_TEXT
};

#ifdef ATOLL_CANARIES
inline Canary canary_on = Canary::none;  // Tests change this between runs, never during a run.
inline bool canary(Canary asked) { return asked == canary_on; }
#else
constexpr bool canary(Canary) { return false; }
#endif

}  // namespace atolldb
