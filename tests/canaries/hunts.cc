// Where each canary sings soonest. What a random seed finds stays with everything; the rest has a scenario
// that makes its cause common. A canary that needs hundreds of seeds has a scripted run instead. Every change
// of the protocol changes what a seed does, so hunts in the simulator begin at seed 1, and their budgets are
// many times the seeds that they usually need.
//
// Bugs that are no canaries, because another mechanism makes up for them: an outbox that forgets what only
// one other region has (an exchange brings it), damage in the log that counts as a torn tail (peers know how
// long the log was), updates that leave their region before they are settled (it fetches what others have of
// its own), and replicas that acknowledge what they had no room for (an acknowledgement names what is in the
// clock). Votes of a start that has lost its disk (hazard 53) are too rare: that takes five replicas, three
// of which answer the exchanges without what the fourth has. Hazards of sockets, keys, limits and of two
// processes under one number have no canary, since the simulator has none of these.

#include "tests/canaries/hunt.h"

namespace atolldb::canaries {

const std::vector<Hunt>& hunts() {
  static const std::vector<Hunt> kHunts = {
      {Canary::acknowledge_at_w_minus_1, "everything", 1, 20},
      {Canary::acknowledge_before_sync, "everything", 1, 100},  // hazard 26
      {Canary::append_below_the_promise, "epochs", 1, 40},      // hazard 40
      {Canary::promise_not_logged, "promises", 1, 700},         // hazard 40
      {Canary::promise_counts_too_early, "votes", 1, 100},      // hazard 45
      {Canary::takeover_by_one, "epochs", 1, 200},              // hazard 40
      {Canary::takeover_settles_all, "restarts", 1, 100},       // hazard 45
      {Canary::read_without_confirming, "epochs", 1, 150},      // hazard 19
      {Canary::confirmed_before_the_read, "epochs", 1, 150},
      {Canary::promise_of_any_epoch_confirms, "weak: deposed coordinator", 1, 1},
      {Canary::promise_confirms_later_reads, "weak: deposed coordinator", 1, 1},
      {Canary::promise_of_write_ignored, "commit: write without effect", 1, 1},
      {Canary::write_needs_no_promise, "weak: deposed coordinator", 1, 1},
      {Canary::pause_outdates_no_copy, "pubsub: woken", 1, 1},
      {Canary::queued_chunk_is_current, "pubsub: woken", 1, 1},
      {Canary::woken_node_serves_at_once, "pubsub: woken", 1, 1},
      {Canary::event_before_commit, "notifications: no quorum", 1, 1},
      {Canary::expired_without_watermark, "notifications: deposed coordinator", 1, 1},
      {Canary::rewrite_hides_expiry, "notifications: late handover", 1, 3},
      {Canary::successor_repeats_expired, "notifications: failover", 1, 1},
      {Canary::extended_ttl_not_awaited, "notifications: random lives", 1, 1},
      {Canary::later_grant_wins, "users: cut region", 1, 1},
      {Canary::new_user_inherits_grants, "users: cut region", 1, 1},
      {Canary::unseen_revocation_pruned, "users: histories", 1, 10},
      {Canary::restarted_node_has_users, "users: disks", 1, 1},
      {Canary::users_on_one_disk, "users: disks", 1, 1},
      {Canary::flood_drops_quiet_user, "events: flood", 1, 1},
      {Canary::asker_digest_ignored, "events: broken link", 1, 1},
      {Canary::anonymous_event_wins, "events: broken link", 1, 1},
      {Canary::late_message_delivered, "pubsub", 1, 200},
      {Canary::unknown_is_nobody, "pubsub", 1, 200},
      {Canary::outdated_copy_is_current, "pubsub", 1, 200},
      {Canary::copy_takes_any_chunk, "pubsub", 1, 200},
      {Canary::copy_skips_tombstones, "pubsub", 1, 200},
      {Canary::link_outlives_process, "pubsub", 1, 200},
      {Canary::subscribed_before_known, "pubsub", 1, 200},
      {Canary::new_process_publishes_at_once, "pubsub", 1, 200},
      {Canary::read_before_settled, "commit: read", 1, 3},  // hazard 45
      {Canary::sum_before_settled, "commit: sum", 1, 3},
      {Canary::deposed_is_rejected, "epochs", 1, 400},                   // hazard 20
      {Canary::adds_in_any_order, "commit: order of increments", 1, 3},  // hazard 51
      {Canary::request_id_not_kept, "retries", 1, 40},                   // hazard 8
      {Canary::request_ids_not_exchanged, "gaps", 1, 800},               // hazard 8
      {Canary::retry_runs_early, "retries", 1, 150},                     // hazard 8
      {Canary::forwarded_twice, "lossy", 1, 150},                        // hazard 7
      {Canary::old_disk_votes, "memory", 1, 100},                        // hazard 1
      {Canary::actor_kept, "restarts", 1, 200},                          // hazard 1, hazard 41
      {Canary::dot_forgotten, "restarts", 1, 40},
      {Canary::damaged_row_absent, "damage", 1, 100},   // hazard 17, hazard 30, hazard 38
      {Canary::outbox_dropped, "everything", 1, 20},    // hazard 21, hazard 25
      {Canary::sibling_dropped, "everything", 1, 100},  // hazard 39
      {Canary::wall_clock_first, "apart", 1, 60},
      {Canary::clock_before_rows, "everything", 1, 20},            // hazard 37
      {Canary::clock_before_range, "everything", 1, 20},           // hazard 48
      {Canary::exchange_ends_early, "model", 1, 4000},             // hazard 37
      {Canary::absent_not_spoken_for, "backlog: sessions", 1, 3},  // hazard 48
      {Canary::scan_strips_all, "model", 284'000, 330'000},        // hazard 48
      {Canary::remove_without_dot, "everything", 1, 20},
      {Canary::context_not_kept, "everything", 1, 100},  // hazard 44
      {Canary::clear_by_element, "churn", 1, 100},
      {Canary::cleared_row_shown, "clears", 1, 100},
      {Canary::sweep_ends_early, "clears", 1, 100},
      {Canary::sweep_not_kept, "clears", 1, 100},
      {Canary::contexts_of_rows_merged, "model", 1, 8000},  // hazard 49
      {Canary::set_leaves_totals, "everything", 1, 20},
      {Canary::baseline_of_another_start, "apart", 1, 60},  // hazard 46
      {Canary::journal_dropped, "everything", 1, 100},      // hazard 12
      {Canary::restore_drops_others, "restored", 1, 60},
      {Canary::restore_leaves_no_mark, "restored", 1, 400},
      {Canary::removed_returns, "returns", 1, 40},        // hazard 3, hazard 4
      {Canary::element_kept, "everything", 1, 20},        // hazard 5
      {Canary::digest_left, "everything", 1, 20},         // hazard 17
      {Canary::siblings_left, "apart", 1, 40},            // hazard 6
      {Canary::context_of_the_future, "model", 1, 8000},  // hazard 42
      {Canary::index_keeps_old_score, "sorted_sets", 1, 20},
      {Canary::index_shows_removed, "sorted_sets", 1, 20},
      {Canary::latest_bound_wins, "expiry: high scores with a TTL", 1, 3},
      {Canary::bound_removes_increments, "merge model", 1, 100},
      {Canary::decimal_baseline_ignored, "sorted_sets", 1, 100},
      {Canary::field_keeps_totals, "model", 1, 8000},
      {Canary::promise_asked_once, "conditional", 1, 150},
      {Canary::fenced_goes_on, "epochs", 1, 100},
      {Canary::replica_not_exchanged, "gaps", 1, 80},                  // hazard 16
      {Canary::region_not_exchanged, "differences", 1, 60},            // hazard 16
      {Canary::delete_not_waited_for, "deletes", 1, 800},              // hazard 50
      {Canary::request_id_of_elsewhere, "retries_elsewhere", 1, 200},  // hazard 43
      {Canary::random_not_of_the_seed, "twice", 1, 3},                 // G13
      {Canary::memory_from_one, "votes", 1, 60},                       // hazard 38
      {Canary::wall_clock_unbounded, "clocks", 1, 200},                // hazard 11
      {Canary::remove_by_name, "everything", 1, 40},                   // hazard 2
      {Canary::stamps_alone, "model", 1, 8000},                        // hazard 10
      {Canary::failed_sync_ignored, "disk errors", 1, 100},            // hazard 27
      {Canary::refused_write_counts, "disk errors", 1, 100},           // hazard 28
      {Canary::checksum_without_place, "disk", 1, 100},                // hazard 47
      {Canary::tail_not_synced, "disk errors", 1, 200},                // hazard 27
      {Canary::rows_before_records, "disk", 1, 100},                   // hazard 26
      {Canary::start_waits_for_regions, "alone", 1, 10},
      {Canary::verdict_without_epoch, "conditions", 1, 200},
      {Canary::takeover_gives_no_verdict, "commit: late condition, failover", 1, 3},  // hazard 52
      {Canary::late_condition_holds, "commit: late condition", 1, 3},                 // hazard 52
      {Canary::verdict_overtaken, "conditions", 1, 20},
      {Canary::rivals_both_hold, "rivals", 1, 400},  // hazard 52
      {Canary::rivals_by_key, "group: write skew", 1, 1},
      {Canary::rivals_within_epoch, "group: one epoch", 1, 1},
      {Canary::full_disk_refuses_pending, "group: full disks", 1, 1},
      {Canary::full_disk_keeps_pending, "group: full disks", 1, 1},
      {Canary::full_quorum_gets_writes, "group: full disks", 1, 1},
      {Canary::write_passes_inherited, "group: inherited write", 1, 1},
      {Canary::arrival_passes_context, "group: lost job", 1, 1},
      {Canary::arrival_passes_own_group, "group: waiting job", 1, 1},
      {Canary::held_without_pending, "group: inherited job", 1, 1},
      {Canary::wanted_ignored, "group: inherited job", 1, 1},
      {Canary::arrival_logged_early, "group: uncommitted job", 1, 1},
      {Canary::pending_logged_early, "group: uncommitted job, script", 1, 1},
      {Canary::far_scan_anywhere, "group: sync from a follower", 1, 1},
      {Canary::outcome_enters_no_epoch, "outcomes", 1, 100},  // hazard 52
      {Canary::entered_not_logged, "absence: read", 1, 1},
      {Canary::read_before_entered, "absence: slow disk", 1, 5},
      {Canary::verdicts_without_readers, "absence: one reader", 1, 1},
      {Canary::ring_awaits_applied, "ring: busy key", 1, 1},
      {Canary::pause_awaits_queues, "ring: long queue", 1, 1},
      {Canary::ring_forgets_entered, "absence: new ring", 1, 1},
      {Canary::scan_misses_inherited, "absence: scan during election", 1, 1},
      {Canary::takeover_opens_early, "stragglers", 1, 100},  // hazard 104
      {Canary::late_drop_ignored, "commit: dropped outcome", 1, 3},
      {Canary::dropped_outcomes_ignored, "dropped", 1, 100},
      {Canary::token_ignored, "sessions", 1, 40},
      {Canary::marker_joined_before_rows, "sessions", 1, 80},
      {Canary::silent_region_forgotten, "backlog: silent region", 1, 3},  // hazard 22
      {Canary::conflict_not_listed, "everything", 1, 100},
      {Canary::expired_shown, "prolonged", 1, 40},
      {Canary::expiry_forgets_values, "expired_totals", 1, 100},
      {Canary::exchange_without_timers, "expiring", 1, 100},
      {Canary::deadline_not_indexed, "expiring", 1, 40},
      {Canary::timer_outlives_write, "renewed_apart", 1, 10},
      {Canary::write_removes_expired, "expiry: paused coordinator", 1, 3},  // hazard 111
      {Canary::timer_takes_unseen, "expiry: late EXPIRE", 1, 3},            // hazard 112
      {Canary::anchor_not_kept, "expiry: anchor written again", 1, 3},
      {Canary::removal_ends_longer_ttl, "merge model", 1, 1},
      {Canary::baseline_without_anchor, "expiry: anchor incremented again", 1, 3},
      {Canary::field_timer_takes_unseen, "expiry: TTLs of fields", 1, 3},
      {Canary::field_timer_spares_total, "expiry: TTLs of fields", 1, 3},
      {Canary::timer_forgets_overwritten, "expiry: overtaken overwrite", 1, 1},
      {Canary::timer_removal_overtakes, "expiry: overtaken overwrite", 1, 1},
      {Canary::kept_ttl_not_extended, "expiry: kept TTL", 1, 1},
      {Canary::first_ttl_ignored, "merge model", 1, 3},
      {Canary::created_value_ignores_ttl, "merge model", 1, 60},
      {Canary::early_timer_removed, "merge model", 1, 1},
      {Canary::delete_mark_ignored, "merge model", 1, 100},
      {Canary::kept_anchor_extended, "expiry: anchor written again", 1, 3},
      {Canary::sketch_of_winner_alone, "expiry: concurrent sketches", 1, 1},
      {Canary::sketch_expires_alone, "expiry: concurrent sketches", 1, 1},
      {Canary::heard_life_removed, "expiry: one-way cut", 1, 3},
      {Canary::expiry_not_journalled, "expiry: concurrent TTL", 1, 3},
      {Canary::removal_stops_waiting, "expiry: silent region", 1, 3},
      {Canary::clocks_up_are_majority, "clocks: lone region", 1, 2},
      {Canary::restart_forgets_time, "clocks: lone region", 1, 2},
      {Canary::latest_clock_guessed, "clocks: one against one", 1, 2},
      {Canary::guessed_time_serves, "clocks: lone reboot", 1, 2},
      {Canary::outage_uses_lead, "clocks: outage", 1, 2},
      {Canary::outdated_lead_resumed, "clocks: outage", 1, 4},
      {Canary::data_time_stands_still, "clocks: all corrected", 1, 2},
      {Canary::lead_never_shrinks, "clocks: back and forward", 1, 2},
      {Canary::future_stamp_spreads, "clocks: future timestamps", 1, 2},
      {Canary::expired_not_raised, "expired_reads", 1, 700},
      {Canary::session_raises_no_stamp, "expired_clocks", 1, 100},
      {Canary::removal_by_deposed, "deposed_removals", 1, 200},  // hazard 100
      {Canary::stamps_above_lost_ids, "new_disks", 1, 20},       // hazard 99
      {Canary::removal_waits_for_nobody, "expiry: extended across a cut", 1, 3},
      {Canary::baseline_dropped_early, "old_totals", 1, 100},
      {Canary::baselines_stay, "expired_totals", 1, 10},
      {Canary::horizon_by_some, "commit: horizon, deposed coordinator", 1, 3},
      {Canary::horizon_not_awaited, "commit: horizon, remote increment", 1, 3},
      {Canary::dead_connection_kept, "detour: dead connections", 1, 1},  // hazard 93
      {Canary::slow_link_is_silent, "slow_links", 1, 10},
      {Canary::detour_without_answer, "detour: old end", 1, 1},
      {Canary::one_candidate_only, "detour: old forwarders", 1, 1},
      {Canary::detour_not_followed, "detour: one way", 1, 1},
      {Canary::detour_counts_as_direct, "detour: dead connections", 1, 1},
      {Canary::direct_link_untried, "detour: cut link", 1, 1},
      {Canary::detour_kept, "detour: cut link", 1, 1},
      {Canary::lost_forwarder_kept, "detour: dead forwarders", 1, 1},
      {Canary::slow_leg_is_lost, "detour: slow first leg", 1, 1},
      {Canary::far_leg_unreported, "detour: slow second leg", 1, 1},
      {Canary::new_process_answers, "detour: restart", 1, 5},
      {Canary::relayed_for_anybody, "detour: forged", 1, 1},
      {Canary::any_origin_is_vouched_for, "detour: forged", 1, 1},
      {Canary::heartbeats_suffice, "half_broken", 1, 60},  // hazard 92
      {Canary::returned_node_is_current, "failover: far behind", 1, 1},
      {Canary::catch_up_floods_link, "failover: client of returned node", 1, 1},
      {Canary::catch_up_ends_early, "failover: far behind", 1, 1},
      {Canary::withdraws_unheard, "failover: slot map", 1, 2},
      {Canary::timeout_stays_longest, "failover: frozen", 1, 1},
      {Canary::rhythm_not_learned, "failover: regular stalls", 1, 1},
      {Canary::timeout_without_floor, "failover: one stall", 1, 1},
      {Canary::own_pause_counts, "failover: all stall", 1, 1},
      {Canary::increment_waits_for_all, "failover: frozen, old clients", 1, 1},
      {Canary::cut_off_node_waits, "failover: cut off", 1, 1},
      {Canary::receipt_not_kept, "failover: pipelines", 1, 20},
      {Canary::superseded_receipt_counts, "failover: missed write", 1, 1},
      {Canary::guarded_without_verdict, "failover: missed write", 1, 1},
      {Canary::batch_drops_guarded_write, "batches", 1, 20},
      {Canary::inquiry_passes_pending, "failover: delayed write", 1, 1},
      {Canary::cancelled_write_runs, "failover: delayed write", 1, 1},
      {Canary::receipts_not_exchanged, "failover: kept receipts", 1, 1},
      {Canary::refusal_not_recorded, "failover: reply records", 1, 1},
      {Canary::context_names_later_write, "failover: written context", 1, 1},
      {Canary::forgotten_receipt_cancels, "failover: kept receipts", 1, 1},
      {Canary::write_follows_unrecorded, "failover: pipelines", 1, 40},
      {Canary::overtaken_request_runs, "failover: overtaken write", 1, 1},
      {Canary::half_merged_is_read, "failover: merge, readers", 1, 1},
      {Canary::half_merged_is_kept, "failover: merge, power", 1, 1},
      {Canary::half_merged_is_scanned, "failover: merge, sync", 1, 1},
      {Canary::changed_field_not_named, "failover: large map", 1, 1},
      {Canary::local_read_passes_pending, "group: local read", 1, 1},
      {Canary::behind_replica_answers, "weak: read repair", 1, 1},
      {Canary::read_repair_not_asked, "weak: read repair", 1, 1},
      {Canary::ways_overtake, "weak: order", 1, 1},
      {Canary::weak_reply_before_sync, "weak: syncs", 1, 1},
      {Canary::lone_write_enters_epoch, "weak: verdict", 1, 5},
      {Canary::lone_without_promise, "weak: retries", 1, 1},
      {Canary::lone_id_of_any_epoch, "weak: retries", 1, 1},
      {Canary::horizon_without_acks, "weak: deleted sum", 1, 1},
      {Canary::increments_hinted, "weak: unanswered increment", 1, 1},
      {Canary::weak_writes_filled, "weak: leaving", 1, 1},
      {Canary::weak_retry_in_new_ring, "weak: leaving", 1, 1},
      {Canary::late_total_whole, "weak: leaving, deleted sum", 1, 1},
      {Canary::deleted_increment_hinted, "weak: leaving, deleted increment", 1, 1},
      {Canary::backlog_sync_unweighed, "backlog: large leaves", 1, 1},
      {Canary::heir_alone_has_sync, "large: sync", 1, 1},
      {Canary::delegated_sync_awaited, "large: followers cut off", 1, 1},
      {Canary::sync_never_postponed, "large: replica down", 1, 1},
      {Canary::sync_postponed_for_ever, "large: replica gone", 1, 1},
      {Canary::ring_moves_during_sync, "large: ring change", 1, 1},
      {Canary::dump_shows_later_writes, "large: dump", 1, 1},
      {Canary::spilled_row_preserved_again, "large: dump", 1, 1},
      {Canary::backlog_sync_awaited, "backlog: lost sync", 1, 1},
      {Canary::backlog_sync_assumed, "backlog: lost sync", 1, 1},
      {Canary::hint_without_predecessor, "weak: predecessor", 1, 1},
      {Canary::hint_acknowledged_before_sync, "weak: syncs", 1, 1},
      {Canary::hint_dropped_early, "weak: slow commit", 1, 1},
      {Canary::weak_writes_left_behind, "weak: leaving", 1, 1},
      {Canary::filler_by_some, "weak: filler", 1, 1},
      {Canary::fold_of_running_start, "fold: running start", 1, 3},
      {Canary::fold_without_the_silent, "fold: silent replica", 1, 3},
      {Canary::fold_without_other_regions, "fold: other region", 1, 3},
      {Canary::fold_over_differences, "fold: other region", 1, 3},
      {Canary::fold_over_hints, "fold: hints", 1, 3},
      {Canary::fold_during_change, "fold: change", 1, 3},
      {Canary::fold_before_its_updates, "fold: order", 1, 3},
      {Canary::fold_after_lost_disk, "fold: earlier disk", 1, 3},
      {Canary::strays_stay, "fold: forgotten disk", 1, 3},
      {Canary::filler_was_counted, "fold: forgotten id", 1, 3},
      {Canary::starts_in_clocks_unsaid, "fold: left node", 1, 3},
      {Canary::unconfirmed_start_stays_low, "fold: cold copy", 1, 3},
      {Canary::totals_fold_before_horizon, "fold: late delete", 1, 3},
      {Canary::context_splits_totals, "fold: old context", 1, 3},
      {Canary::old_totals_count_as_intact, "fold: restore", 1, 3},
      {Canary::first_start_is_folded, "fold: restore", 1, 3},
      {Canary::promises_from_one_ring, "ring: old promises", 1, 3},
      {Canary::writes_in_one_ring, "moves", 1, 20},
      {Canary::ring_begins_unlearned, "ring: waiting change", 1, 3},
      {Canary::ring_begins_without_data, "ring: missing write", 1, 3},
      {Canary::old_ring_goes_on, "ring: old readers", 1, 3},
      {Canary::way_back_direct, "ring: old readers", 1, 3},
      {Canary::who_has_left_is_heard, "ring: late leaver", 1, 3},
      {Canary::leaver_is_synced, "ring: sync with leaver", 1, 3},
      {Canary::who_has_left_remembers, "ring: returning leaver", 1, 3},
      {Canary::empty_disks_vouch, "commit: two lost disks", 1, 3},
      {Canary::pending_write_stays_fresh, "commit: pending field", 1, 3},
      {Canary::deposed_write_unexpected, "commit: deposed writer", 1, 3},
      {Canary::lost_disk_after_an_undo, "ring: lost disk after an undo", 1, 5},
      {Canary::old_disk_of_leaver_stays, "ring: leaver's old disk", 1, 3},
      {Canary::lost_disk_of_a_newcomer, "ring: lost disk after an undo", 1, 5},
      {Canary::old_ring_forgets_out, "healing: undo", 1, 1},
      {Canary::minority_counts_silence, "healing: outage", 1, 1},
      {Canary::twin_with_older_revision, "healing: clone", 1, 1},
      {Canary::one_witness_takes_out, "healing: one link", 1, 1},
      {Canary::node_returns_at_once, "healing: brief return", 1, 1},
      {Canary::out_by_hand_returns, "healing: by hand", 1, 1},
      {Canary::hold_ignored, "healing: hold", 1, 1},
      {Canary::out_beyond_a_third, "healing: two kills", 1, 1},
      {Canary::whole_zone_goes_out, "healing: zone", 1, 1},
      {Canary::steward_fills_disks, "healing: small disk", 1, 1},
      {Canary::steward_begins_what_cannot_end, "healing: two at once", 1, 1},
      {Canary::steward_ends_change_early, "healing: undo", 1, 1},
      {Canary::stalled_change_stays, "healing: undo", 1, 1},
      {Canary::steward_ignores_accepted, "healing: interrupted steward", 1, 1},
      {Canary::steward_completes_any_file, "healing: interrupted operator", 1, 1},
      {Canary::stewards_proposal_stays, "healing: interrupted steward", 1, 1},
      {Canary::steward_overwrites_edited_file, "healing: edited file", 1, 1},
      {Canary::newcomers_vote, "ring: waiting change", 1, 3},
      {Canary::learners_get_all, "ring: waiting change", 1, 3},  // hazard 98
      {Canary::steps_ignored, "long_walks", 1, 10},
      {Canary::late_dots_stay, "backlog: late value", 1, 5},  // hazard 102
      {Canary::pending_set_misses_arrival, "failover: crossing sets", 1, 3},
      {Canary::plain_set_on_another_clock, "commit: order of values", 1, 3},
      {Canary::script_on_unsettled_rows, "commit: script", 1, 3},
      {Canary::script_without_verdict, "hasty_scripts", 1, 40},
      {Canary::watch_misses_plain_set, "transactions", 1, 20},
      {Canary::watch_misses_arrivals, "transactions", 1, 20},
      {Canary::watch_survives_takeover, "transactions", 1, 100},
      {Canary::transaction_overtaken, "hasty_transactions", 1, 20},
      {Canary::transaction_on_unsettled_rows, "commit: transaction", 1, 3},
      {Canary::watch_on_unsettled_rows, "commit: read", 1, 3},
      {Canary::draft_takes_pending_key, "schedule: pending key", 1, 2},
      {Canary::draft_takes_uncommitted_key, "schedule: uncommitted key", 1, 2},
      {Canary::undone_draft_has_no_places, "schedule: increments", 1, 2},
      {Canary::places_without_tickets, "schedule: crossing", 1, 2},
      {Canary::paused_draft_has_one_key, "schedule: pause", 1, 2},
      {Canary::write_passes_pending_reader, "schedule: pending reader", 1, 2},
      {Canary::arrival_reserves_nothing, "schedule: arrival", 1, 2},
      {Canary::reservation_ends_early, "schedule: arrivals", 1, 1},
      {Canary::set_extends_life, "schedule: overwritten expiries", 1, 1},
      {Canary::expiry_restarts_for_ever, "schedule: extended expiries", 1, 1},
      {Canary::watch_covers_one_key, "groups", 1, 10},
      {Canary::answer_awaits_one_key, "schedule: uncommitted read", 1, 2},
      {Canary::listing_takes_no_group, "schedule: listing", 1, 2},
      {Canary::further_key_never_expires, "schedule: expiry", 1, 2},
      {Canary::open_draft_holds_nothing, "move: open draft", 1, 3},
      {Canary::lost_draft_commits, "move: lost draft", 1, 3},
      {Canary::shared_read_unconfirmed, "shared reads: deposed", 1, 3},
      {Canary::shared_read_uncommitted, "shared reads: unsettled", 1, 3},
      {Canary::read_ahead_overtakes, "shared reads: order", 1, 3},
      {Canary::group_order_by_key, "pipeline: group", 1, 3},
      {Canary::refusal_is_ordinary, "pipeline: refusal", 1, 3},
      {Canary::hidden_key_is_read, "pipeline: hidden entry", 1, 3},
      {Canary::entry_overtakes_job, "pipeline: entry", 1, 3},
      {Canary::forward_passes_reconnect, "pipeline: reconnect", 1, 3},
      {Canary::entry_follows_failure, "pipeline: failed job", 1, 3},
      {Canary::held_member_is_free, "move: rival", 1, 3},
      {Canary::move_removes_later_addition, "move: return", 1, 3},  // hazard 128
      {Canary::cancelled_script_writes, "commit: paused scripts", 1, 3},
      {Canary::arrival_enters_busy_key, "commit: busy key", 1, 1},
      {Canary::arrival_blocks_other_keys, "commit: busy key", 1, 1},
      {Canary::failed_script_writes, "scripts", 1, 20},
      {Canary::script_sum_in_value, "scripts", 1, 100},
      {Canary::batch_without_verdict, "late_pushes", 1, 200},
      {Canary::batch_on_stored_rows, "lists", 1, 10},
      {Canary::push_by_clock_alone, "lists", 1, 20},
      {Canary::list_version_without_region, "list model", 1, 100},
      {Canary::losing_list_not_journalled, "list model", 1, 100},
      {Canary::pop_uncovers_losing_list, "list model", 1, 100},
      {Canary::stream_has_one_cursor, "stream model", 1, 50},
      {Canary::stream_in_any_order, "stream model", 1, 200},
      {Canary::stream_reuses_lane, "stream model", 1, 32},
      {Canary::stream_cursors_span_gaps, "streams", 1, 60},
      {Canary::stream_cursor_trusted, "stream model", 1, 800},
      {Canary::stream_holes_forgotten, "stream model", 1, 200},
      {Canary::stream_doubts_all, "stream model", 1, 200},
      {Canary::stream_copy_skips_holes, "stream model", 1, 200},
      {Canary::stream_return_ignored, "stream model", 1, 200},
      {Canary::stream_return_hides_gap, "stream model", 1, 50},
      {Canary::stream_fork_ignored, "stream model", 1, 800},
      {Canary::stream_run_continued, "stream model", 1, 32},
      {Canary::stream_ancestor_dropped, "stream model", 1, 32},
      {Canary::stream_top_expires, "stream model", 1, 32},
      {Canary::stream_hole_closed, "stream model", 1, 32},
      {Canary::stream_deletion_trusted, "stream model", 1, 32},
      {Canary::stream_put_back_silent, "stream model", 1, 32},
      {Canary::stream_hidden_twin_acked, "stream model", 1, 32},
      {Canary::stream_twins_share_ack, "stream model", 1, 200},
      {Canary::pending_overtakes_top, "stream model", 1, 800},
      {Canary::stream_put_back_doubles, "stream model", 1, 200},
      {Canary::stream_put_back_repeats, "stream model", 1, 34},
      {Canary::stream_rewind_undone, "streams", 1, 60},
      {Canary::stream_wakes_by_last_id, "streams", 1, 100},
      {Canary::pending_dropped_early, "stream model", 1, 200},
      {Canary::read_passes_woken_move, "pipeline: woken move", 1, 3},
      {Canary::woken_client_overtaken, "commit: woken client", 1, 1},
      {Canary::batch_hides_pushed_item, "commit: woken client", 1, 1},
      {Canary::put_back_without_baselines, "backups", 1, 40},
      {Canary::put_back_with_fresh_stamps, "backups", 1, 150},
      {Canary::put_back_without_verdict, "commit: deposed restorer", 1, 3},
      {Canary::lost_updates_pulled_once, "planted: restore", 1, 3},
      {Canary::missing_updates_stay, "planted: region lacks", 1, 1},
      {Canary::lag_is_a_difference, "planted: lag", 1, 1},
      {Canary::new_region_votes_empty, "planted: new region", 1, 5},
      {Canary::region_opens_behind, "arrivals", 1, 100},
      {Canary::closed_region_serves, "departures", 1, 100},
      {Canary::region_leaves_early, "departures", 1, 100},
      {Canary::deposed_leader_reports, "ring: arrival beside a deposed coordinator", 1, 3},
      {Canary::step_misses_uncommitted, "ring: arrival after a failover, old client", 1, 3},
      {Canary::step_misses_inherited, "ring: arrival after a failover", 1, 3},
      {Canary::step_awaits_lost_update, "ring: arrival after a lost update", 1, 3},
      {Canary::region_leaves_weak_writes, "ring: departure with a restart", 1, 3},
      {Canary::region_leaves_users, "ring: departure with a revocation", 1, 3},
      {Canary::region_leaves_hints, "ring: departure with hints", 1, 3},
      {Canary::departed_not_passed_on, "given_up", 1, 100},
      {Canary::levelling_ends_early, "given_up", 1, 100},
      {Canary::removal_overtakes, "group: expired job", 1, 3},
      {Canary::removal_waits_for_gone, "given_up", 1, 100},
      {Canary::gone_actors_stay, "given_up", 1, 800},
      {Canary::frontier_of_deposed, "wait: deposed", 1, 3},
      {Canary::frontier_of_committed, "wait: new coordinator", 1, 20},
      {Canary::uncommitted_copy_confirms, "wait: remote minority", 1, 3},
      {Canary::any_answer_confirms, "wait: destroyed", 1, 20},
      {Canary::question_not_repeated, "wait: healed", 1, 3},
      {Canary::estimated_time_is_safe, "commit: safe moment, short log", 1, 3},
      {Canary::unsent_writes_are_safe, "unsent", 1, 40},
      {Canary::feed_never_behind, "feed", 1, 100},
      {Canary::feed_skips_gaps, "feed", 1, 100},
      {Canary::feed_replies_before_commit, "feed", 1, 100},
      {Canary::feed_indexes_when_logged, "feed", 1, 100},
      {Canary::feed_clear_as_items, "feed", 1, 100},
      {Canary::feed_ignores_repairs, "planted: feed", 1, 3},
      {Canary::feed_extension_as_items, "feed_apart", 1, 200},
      {Canary::feed_resets_on_folds, "feed", 1, 100},
      {Canary::any_rows_win, "planted: replica's rows", 1, 3},
      {Canary::late_by_present_clock, "backlog: late value", 1, 5},
  };
  return kHunts;
}

}  // namespace atolldb::canaries
