//! The client of a drill. It goes through the exercises in a random order. Each sets up a situation, hits a documented
//! boundary from both sides, and leaves the cluster healthy.

mod age;
mod alarms;
mod authority;
mod backup_policy;
mod bad_disks;
mod budgets;
mod compaction;
mod compression;
mod connections;
mod counts;
mod embedded_ports;
mod examiner;
mod frames;
mod freed_disk;
mod gateway_tokens;
mod growth;
mod grpc;
mod gzip;
mod lagging_reads;
mod large_responses;
mod membership;
mod memory;
mod missing_values;
mod mock_peer;
mod outages;
mod pace;
mod pages;
mod peer_protocol;
mod peer_snapshots;
mod placement;
mod rebuilds;
mod renewals;
mod repairs;
mod sizes;
mod spans;
mod startup;
pub mod subjects;
mod tables;
mod transcripts;
mod users;
mod web;
mod websockets;

use std::time::Duration;

use etched::mutants::marks;
use etched::runtime::timeout;
use futures_util::future::BoxFuture;
use sim_check::{Checked, Violation, violation};
use sim_workloads::clients::{Clients, start_only_client};
use sim_workloads::cluster::Cluster;
use sim_workloads::counters::Counter;
use sim_workloads::run_context::RunContext;
use sim_workloads::scenario::drill::Drill;
use sim_workloads::scenario::plan::Plan;
use sim_world::SimRuntime;

use examiner::Examiner;

/// The invariant that a run violates if an exercise does not end or does not reach its subject.
pub const UNFINISHED: &str = "cluster:drill-completed";

struct Exercise {
    name: &'static str,
    invariant: &'static str,
    run: fn(&mut Examiner) -> BoxFuture<'_, Checked>,
}

macro_rules! exercises {
    ($($invariant:literal: $($run:path),+;)+) => {
        vec![$($(Exercise { name: stringify!($run), invariant: $invariant, run: |it| Box::pin($run(it)) },)+)+]
    };
}

fn exercises(drill: Drill) -> Vec<Exercise> {
    match drill {
        Drill::Api => api_exercises(),
        Drill::Protocol => exercises! {
            "cluster:protocol": grpc::framing, grpc::heads, grpc::arguments, grpc::numbered_writes;
            "cluster:protocol": web::paths, web::hosts, web::origins, web::profiles;
            "cluster:protocol": gzip::messages, authority::invalid, grpc::peer_urls, embedded_ports::serve;
            "cluster:protocol": pages::redirects, pages::peer_port;
            "cluster:gateway": websockets::handshakes, websockets::calls, websockets::watches, gateway_tokens::carriers;
            "cluster:limits": gzip::sizes, websockets::sizes, large_responses::split;
            "cluster:metrics": pages::formats;
            "cluster:spans": spans::contents, spans::sampling;
            "cluster:deadline": grpc::deadlines;
            "cluster:gateway": web::json_bodies, web::json_streams;
            "cluster:limits": sizes::messages, sizes::json, sizes::proposals, sizes::transactions, sizes::leases;
            "cluster:limits": budgets::scrapes;
            "cluster:limits": users::passwords, users::names, users::root;
            "cluster:metrics": counts::methods, counts::store, counts::streams, counts::probes, counts::times;
        },
        Drill::Limits => exercises! {
            "cluster:limits": connections::numbers, connections::streams, connections::pings;
            "cluster:limits": connections::pings_during_response, websockets::stalls, gzip::stalls;
            "cluster:limits": websockets::unread, peer_protocol::stalls, peer_protocol::receipts;
            "cluster:limits": connections::silent_clients, budgets::requests, budgets::reads, budgets::transfers;
            "cluster:limits": budgets::http_reads;
        },
        Drill::Alarms => exercises! {
            "cluster:alarms": alarms::by_operator, alarms::quota, alarms::runbook, alarms::memory, alarms::disks;
            "cluster:alarms": alarms::lost_member, alarms::most;
        },
        Drill::Outages => exercises! {
            "cluster:health": outages::isolation, outages::restart;
            "cluster:metrics": outages::peers, outages::backup;
            "cluster:limits": outages::pending_proposals;
        },
        Drill::Repairs => exercises! {
            "kv:backup": repairs::backup, backup_policy::odd_leader, backup_policy::rotation, backup_policy::clean_stop;
            "kv:backup": repairs::unmounted_share;
            "cluster:availability": repairs::full_disk;
        },
        Drill::Replicas => replica_exercises(),
        Drill::Conditions => condition_exercises(),
        Drill::Age => exercises! { "cluster:no-leak": age::days; },
        Drill::Growth => exercises! { "cluster:bounded-growth": growth::compare; },
        Drill::Startup => startup_exercises(),
        Drill::Scaling => scaling_exercises(),
        Drill::Tenants => tenant_exercises(),
        Drill::Storage => storage_exercises(),
        Drill::Memory => exercises! {
            "cluster:memory-limit": memory::large_values, memory::old_views, memory::small_values;
        },
    }
}

fn replica_exercises() -> Vec<Exercise> {
    exercises! {
        "cluster:reconfiguration": membership::health, membership::learner, membership::unstarted_voters;
        "raft:peer-protocol": peer_protocol::hellos, peer_protocol::frames, peer_protocol::requests;
        "raft:peer-protocol": peer_protocol::new_learner, peer_protocol::tickets, peer_snapshots::defects;
        "kv:retention": compaction::periodic, compaction::by_revision, compaction::physical;
        "raft:crash-recovery": bad_disks::restart_when_full, bad_disks::damaged_files;
        "raft:crash-recovery": bad_disks::full_data_disk;
        "cluster:alarms": bad_disks::full_log_disk;
        "cluster:damage-found": bad_disks::unreadable_checkpoint;
        "cluster:deadline": outages::leases;
        "auth:permissions-enforced": lagging_reads::permissions;
    }
}

fn condition_exercises() -> Vec<Exercise> {
    exercises! {
        "cluster:placement": placement::slow_leader, placement::partial_partition, placement::overload;
        "cluster:placement": placement::priority, placement::crash_loop, placement::switched_off;
        "cluster:pace": pace::distance, pace::distant_client, pace::bulk_writer, pace::lagging_member;
        "lease:session-kept": renewals::without_disk, renewals::lagging_member;
        "lease:timely-expiry": renewals::dead_client, renewals::mass_expiry;
    }
}

fn storage_exercises() -> Vec<Exercise> {
    exercises! {
        "cluster:damage-found": tables::repairs, tables::lost_value;
        "cluster:bounded-log": tables::garbage, freed_disk::by_deletes;
        "raft:peer-protocol": tables::resumed_snapshot;
        "cluster:bounded-log": compression::catch_up;
        "cluster:damage-found": compression::corrupt_packs;
        "cluster:damage-found": missing_values::unreachable_copies, rebuilds::mutual_repair;
        "cluster:bounded-log": missing_values::slow_reader, tables::abandoned_snapshot;
        "cluster:runbook": rebuilds::deposed_leader;
        "cluster:runbook": rebuilds::corrupt_files, rebuilds::without_quorum, rebuilds::compacted_value, rebuilds::saved_entry;
    }
}

fn api_exercises() -> Vec<Exercise> {
    use startup::writer;
    use transcripts::{elections, locks, permissions, retries, store, transactions, unions, v2, watches};
    exercises! {
        "cluster:transcript": store, transactions, retries, watches, transcripts::large_responses;
        "cluster:transcript": elections, locks, transcripts::users, permissions, unions;
        "cluster:transcript": v2::keys, v2::users;
        "kv:correct-response": writer::many_requests;
    }
}

fn startup_exercises() -> Vec<Exercise> {
    use startup::{
        absences, discovery, embedded, insight, joins, learners, logs, memory, request_log, restarts,
        salvage, settings, starts, volumes,
    };
    exercises! {
        "cluster:configuration": settings::command_lines, settings::recorded_files;
        "cluster:configuration": starts::identities, starts::names;
        "cluster:discovery": discovery::registry, discovery::wrong_registrations;
        "cluster:discovery": discovery::logins, discovery::records;
        "cluster:mistake-refused": starts::refusals, joins::mistakes, embedded::missing_features;
        "cluster:mistake-refused": volumes::one_after_another, volumes::wiped_majority, volumes::earlier_cluster;
        "cluster:mistake-refused": volumes::old_copies, volumes::old_majority, volumes::grown_cluster;
        "cluster:mistake-refused": volumes::forgotten_force;
        "cluster:runbook": joins::late_flag, embedded::late_flag, joins::added_again;
        "cluster:health": starts::notifications;
        "cluster:insight": insight::incident;
        "cluster:graceful-stop": restarts::handover;
        "kv:retention": restarts::retention;
        "watch:reliable": restarts::short_snapshot;
        "cluster:runbook": restarts::forced_cluster, learners::lost_data;
        "cluster:mistake-refused": learners::stale_welcome;
        "cluster:reconfiguration": absences::membership;
        "watch:reliable": absences::waiters;
        "auth:permissions-enforced": absences::v2_permissions;
        "cluster:runbook": salvage::one_directory, salvage::two_directories;
        "cluster:alarms": learners::full_disks, memory::small_member, memory::large_snapshot;
        "cluster:log": logs::messages, logs::rotation, logs::stalled_output, logs::failing_output;
        "cluster:log": request_log::lines;
    }
}

fn scaling_exercises() -> Vec<Exercise> {
    use startup::scaling;
    exercises! {
        "cluster:members-file": scaling::random_changes, scaling::kept_volumes, scaling::wiped_founders;
        "cluster:members-file": scaling::missing_founder, scaling::idle_files, scaling::restore_once;
        "auth:permissions-enforced": scaling::first_login;
    }
}

fn tenant_exercises() -> Vec<Exercise> {
    use startup::tenants::{history, limits, quotas, roles, undo};
    exercises! {
        "kv:prefix-quota": quotas::random_writes, quotas::large_deletes;
        "auth:user-limits": limits::rates, limits::numbers, limits::access;
        "auth:operator-roles": roles::operators, roles::tenants;
        "kv:write-history": history::random_queries, history::log_lines;
        "kv:undo": undo::random_undos, undo::interruptions;
    }
}

/// The names of the exercises of `drill`.
pub fn exercise_names(drill: Drill) -> Vec<&'static str> {
    exercises(drill).iter().map(|exercise| exercise.name).collect()
}

/// Starts the client of `drill`, which has the cluster to itself.
pub fn start(context: &RunContext, cluster: &Cluster, plan: &Plan, drill: Drill) -> Clients {
    let mut exercises = exercises(drill);
    exercises.retain(|it| plan.exercises.is_empty() || plan.exercises.iter().any(|name| name == it.name));
    if drill == Drill::Tenants && plan.exercises.is_empty() {
        // Each starts a cluster of its own, so four seeds share them.
        exercises = exercises.into_iter().skip((context.world.seed() % 4) as usize).step_by(4).collect();
    }
    let (cluster, shape) = (cluster.clone(), plan.cluster.clone());
    start_only_client(context, |context, node, number| async move {
        let mut examiner = Examiner::new(&context, &cluster, shape, node, number);
        context.judge(examine(&mut examiner, exercises).await);
        context.end_early();
    })
}

async fn examine(it: &mut Examiner, mut exercises: Vec<Exercise>) -> Checked {
    while !exercises.is_empty() {
        let Exercise { name, invariant, run } =
            exercises.swap_remove(it.random.below(exercises.len() as u64) as usize);
        it.begin(invariant).await?;
        it.run.world.note(it.node, name);
        let (left, before) = (it.run.until_ns.saturating_sub(it.run.world.now_ns()), marks::hits());
        let Some(checked) = timeout::<SimRuntime, _>(Duration::from_nanos(left), run(it)).await else {
            violation!(
                UNFINISHED,
                "{name} has not ended with the run; if it does not hang, raise duration_ms"
            );
        };
        checked.map_err(|failed| Violation::new(failed.checker, format!("{name}: {}", failed.message)))?;
        let after = marks::hits();
        if let Some(missed) = subjects::of(name).find(|mark| before.get(mark) == after.get(mark)) {
            violation!(UNFINISHED, "{name} has missed its subject: {missed}");
        }
    }
    it.run.count(Counter::DrillsCompleted, 1);
    Ok(())
}
