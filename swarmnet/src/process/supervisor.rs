//! Notifies systemd, or another supervisor with sd_notify(3), of the daemon's state.

use std::time::Duration;

use sd_notify::NotifyState;

/// Sends a state to the supervisor; has no effect without a supervisor.
pub(crate) fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(false, &[state]) {
        tracing::warn!(%error, "the supervisor cannot be notified");
    }
}

/// Sends regular signs of life to the supervisor, which restarts a hanging daemon.
pub(crate) async fn keep_watchdog() {
    let mut microseconds = 0;
    if !sd_notify::watchdog_enabled(false, &mut microseconds) {
        return;
    }
    let mut due = tokio::time::interval(Duration::from_micros(microseconds) / 4);
    loop {
        due.tick().await;
        notify(NotifyState::Watchdog);
    }
}
