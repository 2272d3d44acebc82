//! One coordinator with several Spark Connect servers (stubs). New sessions go to the server with the
//! fewest running statements, and never to one that is down. Operators add, drain and remove servers meanwhile.

use std::cell::Cell;

use anyhow::{Context, Result};
use libra_tests::harness::{
    Api, CommandOutput, Libra, SessionState, State, Statement, Submit, WaitReason, until,
    until_some,
};
use libra_tests::scene::{TIME_LIMIT, sql};
use libra_tests::stub::engine::{Profile, Settings};
use libra_tests::stub::faults::{Fault, Lose, Method};
use libra_tests::stub::net::Mode;
use libra_tests::stub::server::StubSpark;
use serde_json::Value;

use crate::support::{Admin, Client, one_node, run_ok, run_with_key};

/// Directive for the stub: the statement runs longer than the test.
const LONG_RUNNING: &str = "delay_ms=600000";

/// Starts two stubs. Returns them with their servers.
async fn two_stubs(settings: Settings) -> Result<([StubSpark; 2], [String; 2])> {
    let first = StubSpark::start(settings.clone()).await?;
    let stubs = [first, StubSpark::start(settings).await?];
    let servers = stubs.each_ref().map(StubSpark::connection_string);
    Ok((stubs, servers))
}

/// Creates a session with a statement that does not end, and checks which server it gets.
async fn open_on(api: &Api, session: &str, server: &str) -> Result<()> {
    api.submit(session, &sql(LONG_RUNNING)).await?;
    assert_eq!(api.session(session).await?.server, server, "{session}");
    Ok(())
}

/// Waits until the coordinator reports this state of a server.
async fn until_server_state(api: &Api, server: &str, state: &str) -> Result<()> {
    until("the server's state to be noticed", TIME_LIMIT, || async {
        let health: Value = api.get("/actuator/health").await?.json(&[200, 503])?;
        Ok(health["components"]["spark"]["details"][server] == state)
    })
    .await
}

/// Waits until `count` statements run in the session.
async fn until_running(api: &Api, session: &str, count: u64) -> Result<()> {
    until("the statement to run", TIME_LIMIT, || async {
        Ok(api.session(session).await?.statements.running == count)
    })
    .await
}

#[tokio::test]
async fn new_sessions_are_placed_on_the_least_loaded_live_server() -> Result<()> {
    let (stubs, [first, second]) = two_stubs(Settings::default()).await?;
    let libra = start_isolated(&[&first, &second]).await?;
    let api = &libra.api;

    open_on(api, "a", &first).await?;
    until_running(api, "a", 1).await?;
    open_on(api, "b", &second).await?;
    until_running(api, "b", 1).await?;
    api.submit("b", &sql(LONG_RUNNING)).await?;
    until_running(api, "b", 2).await?;
    open_on(api, "c", &first).await?;
    until_running(api, "c", 1).await?;

    let down = stubs.first().context("two stubs")?.net();
    down.set_mode(Mode::Refuse);
    until_server_state(api, &first, "DOWN").await?;
    for session in ["d", "e", "f"] {
        open_on(api, session, &second).await?;
        until_running(api, session, 1).await?;
    }

    down.set_mode(Mode::Open);
    until_server_state(api, &first, "UP").await?;
    open_on(api, "g", &first).await?;
    until_running(api, "g", 1).await
}

/// Runs `libra admin LINE` against a coordinator, and checks its exit code.
async fn admin(coordinator: &Libra, line: &str, exit_code: i32) -> Result<CommandOutput> {
    Admin::of(coordinator).run(line).await?.expect(exit_code)
}

/// Adds a server, and waits until it is up.
async fn add_server(coordinator: &Libra, server: &str) -> Result<()> {
    admin(coordinator, &format!("servers add {server}"), 0).await?;
    until_server_state(&coordinator.api, server, "UP").await
}

async fn drain_server(coordinator: &Libra, server: &str) -> Result<CommandOutput> {
    admin(coordinator, &format!("servers drain {server}"), 0).await
}

/// Starts a coordinator in ISOLATED mode, and waits until its servers are up.
async fn start_isolated(servers: &[&str]) -> Result<Libra> {
    let libra = Libra::on(&servers.join(",")).set("libra.session.mode", "ISOLATED");
    let libra = libra.start().await?;
    for server in servers {
        until_server_state(&libra.api, server, "UP").await?;
    }
    Ok(libra)
}

#[tokio::test]
async fn servers_can_be_added_and_removed_at_runtime() -> Result<()> {
    let (_stubs, [first, second]) = two_stubs(Settings::default()).await?;
    let coordinator = start_isolated(&[&first]).await?;
    let api = &coordinator.api;
    open_on(api, "a", &first).await?;

    admin(&coordinator, &format!("servers add {second} --slots 1"), 0).await?;
    until_server_state(api, &second, "UP").await?;
    open_on(api, "b", &second).await?;
    until_running(api, "b", 1).await?;
    let waits = api.submit("b", &Submit::sql("SELECT 1")).await?;
    let waits = api.statement(&waits.job_id).await?;
    let waiting_for = waits.waiting_for.context("it runs")?;
    assert_eq!(
        waiting_for.reason,
        WaitReason::Slot,
        "the server has one slot"
    );

    drain_server(&coordinator, &first).await?;
    for session in ["c", "d"] {
        open_on(api, session, &second).await?;
    }
    until_running(api, "a", 1).await?;
    let remove = format!("servers remove {first} --yes");
    admin(&coordinator, &remove, 1).await?;
    admin(&coordinator, &format!("{remove} --force"), 0).await?;
    assert_eq!(api.session("a").await?.state, SessionState::Failed);
    let difference = format!("only the file has {first}; only the cluster has {second}");
    Admin::of(&coordinator)
        .until_prints("doctor -o json", &difference)
        .await
}

#[tokio::test]
async fn a_statement_runs_in_the_server_group_of_its_pool() -> Result<()> {
    let (_stubs, [first, second]) = two_stubs(Settings::default()).await?;
    let node = Libra::on(&first)
        .set("spark.server-groups.etl.addresses", &second)
        .set("spark.server-groups.etl.sharing", "per-user")
        .start()
        .await?;
    Client::new(&node.api)
        .json(r#"PATCH pools/low-priority {"serverGroup": "etl"}"#)
        .await?;
    for (pool, session, address) in [
        ("default", "default", &first),
        ("low-priority", "default.etl@anonymous", &second),
    ] {
        let ended = run_ok(&node.api, "default", &Submit::sql("SELECT 1").pool(pool)).await?;
        assert_eq!(ended.session_id, session);
        assert_eq!(node.api.server_of(session).await?["id"], *address);
    }
    let refused = admin(&node, &format!("servers add {second}"), 2).await?;
    assert!(refused.err.contains("etl, which has"), "{refused:?}");
    Ok(())
}

#[tokio::test]
async fn the_shared_session_leaves_a_drained_server_when_it_is_idle() -> Result<()> {
    let (_stubs, [first, second]) = two_stubs(Settings::default()).await?;
    let coordinator = Libra::on(&first).start().await?;
    let api = &coordinator.api;
    let holds = sql(LONG_RUNNING);
    let running = api.submit("default", &holds).await?;
    until_running(api, "default", 1).await?;
    add_server(&coordinator, &second).await?;
    drain_server(&coordinator, &first).await?;
    assert_eq!(api.session("default").await?.server, first, "it is busy");

    api.cancel("default", &running.job_id).await?;
    until("the session to move", TIME_LIMIT, || async {
        Ok(api.session("default").await?.server == second)
    })
    .await?;
    run_ok(api, "default", &Submit::sql("SELECT 1")).await?;
    assert_eq!(api.session("default").await?.resets.len(), 1);
    Ok(())
}

#[tokio::test]
async fn draining_a_server_moves_only_small_sessions_immediately() -> Result<()> {
    let settings = Settings {
        plug_in: true,
        keeps_state: true,
        ..Settings::default()
    };
    let (stubs, [first, second]) = two_stubs(settings).await?;
    let coordinator = start_isolated(&[&first]).await?;
    let api = &coordinator.api;
    let view = |text: &str| Submit::sql(format!("CREATE TEMP VIEW mine AS SELECT 7 /* {text} */"));
    api.run("small", &view(""), TIME_LIMIT).await?;
    // On a busy machine, a debug build may not commit so large a statement in time. Then a client repeats the request.
    run_with_key(api, "large", "view", &view(&"x".repeat(3 << 20))).await?;
    run_with_key(
        api,
        "large",
        "setting",
        &Submit::sql(format!("SET long = {}", "x".repeat(3 << 20))),
    )
    .await?;
    assert_eq!(api.session("small").await?.move_blockers, []);
    assert_eq!(api.session("large").await?.move_blockers.len(), 1);
    let until_moved = async |session| {
        until("the session to move", TIME_LIMIT, || async {
            let session = api.session(session).await?;
            Ok(session.server == second && session.state == SessionState::Idle)
        })
        .await
    };

    add_server(&coordinator, &second).await?;
    let drained = drain_server(&coordinator, &first).await?;
    assert!(
        drained.out.contains("large") && !drained.out.contains("small"),
        "{drained:?}"
    );
    until_moved("small").await?;
    let read = Submit::sql("SELECT * FROM mine");
    let answer = api.try_submit("small", &read, 30).await?;
    assert!(answer.headers.contains_key("Libra-Session-Moved"));
    assert_eq!(answer.json::<Statement>(&[200])?.rows(), [[7]]);
    assert_eq!(api.session("large").await?.server, first);

    stubs[0].configure(|settings| settings.context_stopped = true);
    until_moved("large").await?;
    let refused = api.run("large", &read, TIME_LIMIT).await?;
    assert_eq!(refused.error_class(), Some("LIBRA_SESSION_RESET"));
    assert_eq!(api.session("large").await?.move_blockers, []);
    Ok(())
}

#[tokio::test]
async fn at_most_two_sessions_leave_a_drained_server_at_a_time() -> Result<()> {
    let settings = Settings {
        keeps_state: true,
        ..Settings::default()
    };
    let old = StubSpark::start(settings.clone()).await?;
    let (stubs, targets) = two_stubs(settings).await?;
    let coordinator = start_isolated(&[&old.connection_string()]).await?;
    let api = &coordinator.api;
    for number in 0..8 {
        api.run(&format!("s{number}"), &sql(""), TIME_LIMIT).await?;
    }
    for (stub, target) in stubs.iter().zip(&targets) {
        add_server(&coordinator, target).await?;
        // A session opens with this call, so each restore takes a while.
        stub.faults().add(Fault {
            delay_ms: 1_000,
            ..Fault::losing(Method::AnalyzePlan, Lose::Nothing, u32::MAX)
        });
    }
    drain_server(&coordinator, &old.connection_string()).await?;
    let spread = until_some("all sessions to move", TIME_LIMIT, || async {
        let listed: Value = api.get("sessions").await?.json(&[200])?;
        let sessions = listed["sessions"].as_array().context("no sessions")?;
        let count = |field, value: &str| sessions.iter().filter(|it| it[field] == value).count();
        assert!(count("state", "starting") <= 2, "{listed}");
        let spread = targets.each_ref().map(|it| count("server", it));
        Ok((spread[0] + spread[1] == 8).then_some(spread))
    })
    .await?;
    assert!(spread.iter().all(|it| *it >= 3), "{spread:?}");
    Ok(())
}

#[tokio::test]
async fn a_busy_session_moves_off_a_drained_spark_4_1_server() -> Result<()> {
    drain_under_a_busy_client(Settings {
        profile: Profile::Spark41,
        spark_version: "4.1.0".into(),
        ..Settings::default()
    })
    .await
}

#[tokio::test]
async fn a_busy_session_moves_off_a_drained_server_that_forgets_operation_ids() -> Result<()> {
    drain_under_a_busy_client(Settings {
        operation_memory_ms: 60_000,
        ..Settings::default()
    })
    .await
}

async fn drain_under_a_busy_client(settings: Settings) -> Result<()> {
    let (_stubs, [old, next]) = two_stubs(Settings {
        keeps_state: true,
        ..settings
    })
    .await?;
    let coordinator = Libra::on(&old).start().await?;
    let api = &coordinator.api;
    add_server(&coordinator, &next).await?;
    let is_drained = Cell::new(false);
    let drain = async {
        until_running(api, "default", 1).await?;
        drain_server(&coordinator, &old).await?;
        is_drained.set(true);
        anyhow::Ok(())
    };
    let client = async {
        // On a busy machine, a move can miss the first gaps.
        let mut gaps = 0;
        while gaps < 3 {
            api.try_submit("default", &sql("delay_ms=1000"), 30)
                .await?
                .json::<Value>(&[200])?;
            gaps += u32::from(is_drained.get());
        }
        api.submit("default", &sql(LONG_RUNNING)).await
    };
    tokio::try_join!(drain, client)?;
    assert_eq!(api.session("default").await?.server, next);
    Ok(())
}

#[tokio::test]
async fn statements_are_rejected_if_the_spark_context_has_stopped() -> Result<()> {
    let (stub, libra) = one_node(&[]).await?;
    let server = stub.connection_string();
    let api = &libra.api;
    let statement = Submit::sql("SELECT 1");
    run_ok(api, "default", &statement).await?;

    // The process still runs, and its port is open.
    stub.configure(|settings| settings.context_stopped = true);
    until_server_state(api, &server, "DOWN").await?;
    let refusal = api
        .try_submit("default", &statement, 0)
        .await?
        .problem(409)?;
    assert_eq!(refusal.code, "spark-stopped");
    assert!(
        refusal.detail.contains("SparkContext has stopped"),
        "{refusal:?}"
    );

    stub.configure(|settings| settings.context_stopped = false);
    until_server_state(api, &server, "UP").await?;
    run_ok(api, "default", &statement).await?;
    Ok(())
}

#[tokio::test]
async fn the_concurrency_limit_of_a_pool_applies_across_servers() -> Result<()> {
    let (_stubs, [first, second]) = two_stubs(Settings::default()).await?;
    let libra = start_isolated(&[&first, &second]).await?;
    let api = &libra.api;
    for (session, server) in [("a", &first), ("b", &second)] {
        open_on(api, session, server).await?;
        until_running(api, session, 1).await?;
    }
    let pool = r#"{"weight": 1, "minShare": 0, "schedulingMode": "FAIR", "maxRunning": 1}"#;
    Client::new(api)
        .json(&format!("PUT pools/one {pool}"))
        .await?;

    let mut jobs = Vec::new();
    for (n, session) in ["a", "a", "a", "b", "b"].into_iter().enumerate() {
        let directive = if n == 0 { LONG_RUNNING } else { "delay_ms=50" };
        let submit = sql(directive).pool("one");
        jobs.push(api.submit(session, &submit).await?.job_id);
    }
    let waiting = api.statement(&jobs[3]).await?.waiting_for;
    assert_eq!(waiting.map(|it| it.reason), Some(WaitReason::PoolLimit));
    api.cancel("a", &jobs[0]).await?;

    // The two servers take turns, and each statement starts when one on the other server has ended.
    let mut before = api.ended(&jobs[0], TIME_LIMIT).await?;
    for n in [3, 1, 4, 2] {
        let ended = api.ended(&jobs[n], TIME_LIMIT).await?;
        assert_eq!(ended.state, State::Succeeded);
        assert!(
            ended.started_at >= before.completed_at,
            "{before:?} {ended:?}"
        );
        before = ended;
    }
    Ok(())
}

#[tokio::test]
async fn the_status_command_shows_the_session_limit_of_shared_mode() -> Result<()> {
    let (_stub, node) = one_node(&[]).await?;
    let admin = Admin::of(&node);
    admin
        .script(
            "$ settings set session.max-sessions 50
             has no effect in SHARED mode
             $ settings set limits.client-sessions 50
             $ status
             0 of 50 (limits.client-sessions), and the shared one
             $ server-groups set default --sharing per-user",
        )
        .await?;

    // Without a login, the name in the request selects the user's session.
    for user in ["ann", "bob"] {
        let submit = Submit {
            user: Some(user.to_owned()),
            ..sql("")
        };
        assert_eq!(
            run_ok(&node.api, "default", &submit).await?.session_id,
            format!("default@{user}")
        );
    }
    until("the shared session to be closed", TIME_LIMIT, || async {
        Ok(admin
            .run("status")
            .await?
            .out
            .contains("2 of 50 (limits.client-sessions)\n"))
    })
    .await?;
    admin
        .script("$ server-groups set default --sharing shared")
        .await?;
    assert_eq!(
        run_ok(&node.api, "default", &sql("")).await?.session_id,
        "default"
    );
    Ok(())
}

#[tokio::test]
async fn a_waiting_session_moves_only_to_a_server_with_the_same_catalog() -> Result<()> {
    let stub = |catalog: &str| {
        StubSpark::start(Settings {
            keeps_state: true,
            catalog_id: catalog.to_owned(),
            ..Settings::default()
        })
    };
    let stubs = [
        stub("sales").await?,
        stub("tests").await?,
        stub("").await?,
        stub("sales").await?,
    ];
    let [full, different, private, equal] = stubs.each_ref().map(StubSpark::connection_string);
    let coordinator = Libra::on(&full)
        .set("libra.session.mode", "ISOLATED")
        .set("libra.scheduler.slots", 1);
    let coordinator = coordinator.start().await?;
    let api = &coordinator.api;
    let view = Submit::sql("CREATE TEMP VIEW mine AS SELECT 7");
    api.run("waiter", &view, TIME_LIMIT).await?;
    api.submit("holder", &sql(LONG_RUNNING)).await?;
    until_running(api, "holder", 1).await?;
    let job = api
        .submit("waiter", &Submit::sql("SELECT * FROM mine"))
        .await?
        .job_id;

    add_server(&coordinator, &different).await?;
    add_server(&coordinator, &private).await?;
    // A move is due after one second.
    let waited: Statement = api
        .get(&format!("statements/{job}?wait=3"))
        .await?
        .json(&[200])?;
    assert_eq!(waited.state, State::Queued);

    add_server(&coordinator, &equal).await?;
    assert_eq!(api.ended(&job, TIME_LIMIT).await?.state, State::Succeeded);
    assert_eq!(api.session("waiter").await?.server, equal);
    assert_eq!(api.session("holder").await?.server, full);
    Ok(())
}

#[tokio::test]
async fn sessions_that_open_together_all_leave_out_a_refused_default() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&stub.connection_string())
        .set("libra.session.mode", "ISOLATED")
        .set("spark.config.spark.executor.memory", "1g")
        .start()
        .await?;
    // No session gets an answer before all have begun to open.
    stub.net().set_mode(Mode::BlackHole);
    stub.faults().add(Fault {
        delay_ms: 50,
        ..Fault::losing(Method::Config, Lose::Nothing, u32::MAX)
    });
    let mut jobs = Vec::new();
    for session in ["a", "b", "c", "d"] {
        jobs.push(
            libra
                .api
                .submit(session, &Submit::sql("SELECT 1"))
                .await?
                .job_id,
        );
    }
    stub.net().set_mode(Mode::Open);
    for job in jobs {
        let ended = libra.api.ended(&job, TIME_LIMIT).await?;
        assert_eq!(ended.state, State::Succeeded, "{:?}", ended.error);
    }
    assert_eq!(
        libra
            .log()?
            .matches("cannot set this spark.config key")
            .count(),
        1
    );
    Ok(())
}
