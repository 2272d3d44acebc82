//! Tests whole coordinators (with tonic, ractor, openraft and the result store) and the stub in a
//! simulated network, with broken links, crashes and power cuts.
//!
//! Seeds count up from `LIBRA_TEST_SEED`. `SEED=7` runs this seed in the test's own process.
//! `SEEDS=100` runs this many seeds.

mod cancels;
mod deadlines;
mod faults;
mod give_ups;
mod guarded_writes;
mod leaders;
mod leases;
mod lost_spark;
mod net;
mod node;
mod probes;
mod progress;
mod safeties;
mod scenarios;
mod seeds;
mod server_groups;
mod spark;
mod spark_cluster;
mod work;
mod world;
mod writes;

use std::ops::Range;

use anyhow::{Result, anyhow, bail, ensure};
use libra_proto::safety::Safety;
use seeds::{play, play_seeds, process, story_of};

/// Number of seeds within which a test must detect a missing safety check.
const MAX_SEEDS: u64 = 3;
/// The further seeds of the long tests, as offsets from the seed of the run.
const LONG_SEEDS: Range<u64> = 1..6;

/// Makes a test of each script, with the script's name.
macro_rules! scripts {
    ($setup:expr; $($module:ident::$name:ident,)*) => {$(
        #[test]
        fn $name() -> Result<()> {
            play(stringify!($name), $setup, $module::$name)
        }
    )*};
}

scripts! {
    server_groups::SETUP;
    server_groups::a_spare_server_frees_capacity_for_another_group,
    server_groups::a_group_scales_up_from_zero_only_for_a_statement,
    server_groups::server_groups_scale_within_their_limits_under_random_load_and_faults,
}

scripts! {
    leases::SETUP;
    leases::a_dead_node_is_down_within_three_leases_of_any_length,
}

scripts! {
    probes::SETUP;
    probes::small_queries_pass_the_queue_under_random_faults,
}

scripts! {
    progress::SETUP;
    progress::statements_end_in_sessions_of_each_state_if_their_server_stays_dead,
}

scripts! {
    give_ups::SETUP;
    give_ups::statements_that_give_up_wait_for_a_slot_across_faults,
}

scripts! {
    guarded_writes::FIXED;
    guarded_writes::writes_survive_a_killed_server,
    guarded_writes::long_writes_survive_random_faults_of_fixed_servers,
}

scripts! {
    guarded_writes::QUICK_FAILOVER;
    guarded_writes::writes_keep_the_schema_of_their_use_if_nodes_crash,
}

scripts! {
    guarded_writes::LAUNCHED;
    guarded_writes::a_closed_port_does_not_confirm_termination,
    guarded_writes::long_writes_survive_random_faults_of_launched_servers,
}

scripts! {
    world::FIXED_SERVERS;
    faults::statements_run_once_under_random_faults,
    faults::statements_run_once_under_true_and_false_crash_reports,
    lost_spark::sessions_keep_their_state_when_spark_servers_die,
    cancels::a_pending_cancellation_completes_after_a_failover,
    cancels::the_next_owner_does_not_mistake_a_fencing_query_for_the_statement,
    deadlines::cancels_and_failovers_meet_their_guaranteed_deadlines,
    deadlines::a_query_accepted_after_a_crash_does_not_wait_at_the_new_owner,
    leaders::a_leadership_transfer_fails_if_its_target_is_unreachable,
    leaders::one_cluster_forms_despite_power_cuts,
    leaders::the_queue_and_idempotency_keys_survive_a_leader_crash,
    safeties::a_partitioned_leader_cannot_renew_its_own_lease,
    safeties::former_owners_cannot_end_statements_after_a_session_moves,
    safeties::results_survive_an_owner_crash_right_after_success,
    safeties::running_statements_never_exceed_the_slots,
    safeties::a_lease_expires_even_if_the_wall_clock_is_set_back,
    scenarios::a_write_dropped_by_spark_is_not_rerun_even_if_a_replica_is_down,
    scenarios::an_unsent_write_is_executed_even_if_a_replica_is_down,
    scenarios::a_statement_runs_once_despite_a_partition_from_spark,
    scenarios::a_partitioned_leader_is_replaced_and_rejects_requests,
    scenarios::a_running_statement_continues_after_its_owner_crashes,
    scenarios::a_session_moves_when_its_owner_cannot_receive_from_peers,
    scenarios::a_session_moves_when_its_owner_is_partitioned_both_ways,
    scenarios::a_session_moves_when_its_owner_cannot_send_to_peers,
    scenarios::acknowledged_statements_survive_a_power_failure_of_all_nodes,
    writes::a_cancelled_write_commits_nothing_even_if_its_owner_crashes,
    writes::a_cancelled_write_commits_nothing_even_if_spark_is_unreachable,
}

#[test]
fn long_statements_run_once_under_random_faults_and_crash_reports() -> Result<()> {
    play_seeds("statements_run_once_under_random_faults", LONG_SEEDS)?;
    play_seeds(
        "statements_run_once_under_true_and_false_crash_reports",
        LONG_SEEDS,
    )
}

#[test]
fn long_invariants_hold_while_spark_servers_crash_and_scale() -> Result<()> {
    play_seeds(
        "small_queries_pass_the_queue_under_random_faults",
        LONG_SEEDS,
    )?;
    play_seeds(
        "sessions_keep_their_state_when_spark_servers_die",
        LONG_SEEDS,
    )?;
    play_seeds(
        "server_groups_scale_within_their_limits_under_random_load_and_faults",
        LONG_SEEDS,
    )
}

#[test]
fn long_dead_nodes_are_down_in_time_with_any_timing() -> Result<()> {
    play_seeds(
        "a_dead_node_is_down_within_three_leases_of_any_length",
        LONG_SEEDS,
    )
}

#[test]
fn long_statements_that_give_up_survive_random_faults() -> Result<()> {
    play_seeds(
        "statements_that_give_up_wait_for_a_slot_across_faults",
        LONG_SEEDS,
    )
}

#[test]
fn long_a_cancelled_write_commits_nothing_despite_faults() -> Result<()> {
    play_seeds(
        "a_cancelled_write_commits_nothing_even_if_its_owner_crashes",
        LONG_SEEDS,
    )?;
    play_seeds(
        "a_cancelled_write_commits_nothing_even_if_spark_is_unreachable",
        LONG_SEEDS,
    )
}

#[test]
fn the_same_seed_reproduces_the_same_run() -> Result<()> {
    let story = story_of("a_running_statement_continues_after_its_owner_crashes", 7)?;
    ensure!(story.len() > 10, "{story:?}");
    let again = story_of("a_running_statement_continues_after_its_owner_crashes", 7)?;
    ensure!(
        again == story,
        "seed 7 told two stories: {story:#?} and {again:#?}"
    );
    ensure!(
        story_of("a_running_statement_continues_after_its_owner_crashes", 8)? != story,
        "seed 8 tells that of 7"
    );
    Ok(())
}

/// Tests the tests: with each safety check turned off, a test must fail for one of the first seeds.
#[test]
fn disabling_a_safety_check_fails_its_simulation() -> Result<()> {
    let detections = Safety::ALL.map(|safety| std::thread::spawn(move || detect(safety)));
    for detection in detections {
        detection.join().map_err(|_| anyhow!("a panic"))??;
    }
    Ok(())
}

fn detect(safety: Safety) -> Result<()> {
    let Some((test, words)) = safeties::test_for(safety) else {
        return Ok(());
    };
    let mut errors = String::new();
    for seed in 1..=MAX_SEEDS {
        let output = process(test, seed, safety.name())?;
        errors = String::from_utf8_lossy(&output.stderr).into_owned();
        if errors.contains(words) {
            return Ok(());
        }
    }
    bail!(
        "{test} does not see that {} is off: {errors}",
        safety.name()
    )
}
