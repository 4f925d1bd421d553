use super::*;

/// A service of the type `notify` that is restarted up to five times. The clock moves with each step.
struct Bench {
    unit: Unit,
    now: u64,
    has_booted: bool,
}

impl Bench {
    fn new() -> Self {
        let settings = Settings { name: "db.service".to_owned(), starts_max: Some(5), ..Settings::default() };
        Self { unit: Unit { settings: Some(settings), ..Unit::default() }, now: 1, has_booted: true }
    }

    fn step(&mut self, active_state: &str, change: impl FnOnce(&mut Status, u64)) {
        self.now += 1;
        active_state.clone_into(&mut self.unit.status.active_state);
        self.unit.status.changed_at = self.now;
        self.unit.status.sub_state.clear();
        change(&mut self.unit.status, self.now);
        self.unit.finish_step(self.has_booted);
    }

    fn work(&mut self) {
        self.step("active", |status, now| (status.activated_at, status.result) = (now, "success".to_owned()));
        self.now += WORKED_MICROS;
    }

    /// The main process ends by itself, or before the unit was active.
    fn end(&mut self, result: &str, main: (i32, i32)) {
        self.step(if result == "success" { "inactive" } else { "failed" }, |status, now| {
            result.clone_into(&mut status.result);
            (status.main_code, status.main_status) = main;
            (status.main_exit_at, status.deactivating_at, status.inactive_at) = (now, now, now);
        });
    }

    fn stop(&mut self, result: &str, main: (i32, i32)) {
        self.step("deactivating", |status, now| status.deactivating_at = now);
        self.step("inactive", |status, now| {
            result.clone_into(&mut status.result);
            (status.main_code, status.main_status) = main;
            (status.main_exit_at, status.inactive_at) = (now, now);
        });
    }

    fn exit(&self) -> Option<(ExitCause, i64)> {
        self.unit.state().unwrap().last_exit.map(|exit| (exit.cause, exit.code))
    }
}

#[test]
fn each_end_has_its_cause() {
    type Case = (fn(&mut Bench), ExitCause, i64);
    let cases: [Case; 7] = [
        (|bench| bench.end("signal", (KILLED, 9)), ExitCause::Unknown, 137),
        (|bench| bench.end("oom-kill", (EXITED, 0)), ExitCause::OutOfMemory, 137),
        (|bench| bench.stop("success", (KILLED, 15)), ExitCause::Requested, 0),
        (|bench| bench.stop("exit-code", (EXITED, 143)), ExitCause::Requested, 143),
        (|bench| bench.stop("watchdog", (DUMPED, 6)), ExitCause::Unknown, 134),
        (
            |bench| {
                bench.stop("success", (EXITED, 0));
                bench.end("exit-code", (0, 0));
            },
            ExitCause::FailedStart,
            1,
        ),
        (
            |bench| {
                bench.unit.status.restarts = 5;
                bench.end("exit-code", (EXITED, 3));
            },
            ExitCause::StartLimit,
            3,
        ),
    ];
    for (number, (end, cause, code)) in cases.into_iter().enumerate() {
        let mut bench = Bench::new();
        bench.work();
        end(&mut bench);
        assert_eq!(bench.exit(), Some((cause, code)), "case {number}");
    }
}

#[test]
fn a_unit_that_has_failed_since_the_boot_is_reported_only_after_it_has_worked() {
    let mut bench = Bench { has_booted: false, ..Bench::new() };
    bench.end("exit-code", (EXITED, 1));
    bench.has_booted = true;
    bench.end("exit-code", (EXITED, 1));
    assert_eq!(bench.exit(), None);
    bench.work();
    bench.end("exit-code", (EXITED, 2));
    assert_eq!(bench.exit(), Some((ExitCause::Unknown, 2)));
    bench.step("inactive", |_, _| {});
    assert_eq!(bench.exit(), None, "after reset-failed");
}

#[test]
fn a_service_with_a_socket_runs_while_it_is_idle_but_not_after_a_crash() {
    let mut bench = Bench::new();
    bench.unit.settings.as_mut().unwrap().has_socket = true;
    let states = [("success", 0), ("exit-code", 1)].map(|(result, code)| {
        bench.work();
        bench.end(result, (EXITED, code));
        bench.unit.state().unwrap().state
    });
    assert_eq!(states, [ContainerState::Running, ContainerState::Exited(1)]);
}

#[test]
fn units_for_one_command_or_connection_have_generated_names() {
    // Columns: the name, whether the unit is transient, whether its name is generated.
    let cases = [
        ("run-u7.service", true, true),
        ("git@3-10.0.0.1:22-10.0.0.2:5.service", false, true),
        ("postgresql@15-main.service", false, false),
        ("shard@1-2.service", false, false),
        ("run-api.service", false, false),
    ];
    for (name, is_transient, want) in cases {
        let settings = Settings { name: name.to_owned(), is_transient, ..Settings::default() };
        assert_eq!(settings.has_generated_name(), want, "{name}");
    }
}

/// The steps are those of systemd 252.
#[test]
fn an_automatic_restart_keeps_the_crash_but_a_stop_during_the_wait_ends_it() {
    for (restarts, want) in [(1, ExitCause::Unknown), (0, ExitCause::Requested)] {
        let mut bench = Bench::new();
        bench.work();
        bench.end("signal", (KILLED, 9));
        bench.step("activating", |status, _| {
            (status.sub_state, status.restarts) = ("auto-restart".to_owned(), restarts);
        });
        bench.end("success", (0, 0));
        assert_eq!(bench.exit(), Some((want, 137)));
        bench.step("failed", |status, _| status.result = "start-limit-hit".to_owned());
        assert_eq!(bench.exit(), Some((ExitCause::StartLimit, 137)));
    }
}
