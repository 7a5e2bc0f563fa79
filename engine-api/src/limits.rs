//! Pure: limits of the API, each with unit and reason.

use std::time::Duration;

pub(crate) use swarmnet_model::limits::MEMBERSHIP_CALL;

/// Open client connections; further clients wait in the socket's backlog. Each `docker wait`, `logs
/// --follow` and `events` keeps a connection, and dockerd has no limit. Each has a descriptor for its
/// caller, and may need a connection to the engine: the daemon has a million descriptors.
pub(crate) const CONNECTIONS_MAX: usize = 16_384;
/// Bytes of a request's line and headers.
pub(crate) const HEAD_BYTES_MAX: usize = 128 << 10;
/// Bytes of a query.
pub(crate) const QUERY_BYTES_MAX: usize = 64 << 10;
/// Bytes of a body that swarmnet itself reads; Docker's clients send a few kilobytes.
pub(crate) const BODY_BYTES_MAX: usize = 4 << 20;
/// Bytes of a backup that is restored: a cluster's largest objects are its secrets, of 500 kB each.
pub const BACKUP_BYTES_MAX: usize = 1 << 30;
/// Time in which a body that swarmnet reads, and the head of a request from outside, must have
/// arrived.
pub(crate) const REQUEST_ARRIVAL: Duration = Duration::from_secs(30);
/// Bytes of an engine's answer that swarmnet rewrites (lists of containers, inspections).
pub(crate) const ENGINE_ANSWER_BYTES_MAX: usize = 64 << 20;
/// Bytes of an engine event, which includes the labels of a container.
pub(crate) const EVENT_BYTES_MAX: usize = 4 << 20;
/// Longest wait for the engine to accept a connection.
pub(crate) const ENGINE_CONNECT: Duration = Duration::from_secs(5);
/// Longest wait for the engine's answer to a request of swarmnet's own.
pub(crate) const ENGINE_ANSWER: Duration = Duration::from_secs(10);
/// Longest wait for the engine's part of `/info` and `/version`: `docker node ls` requests both,
/// and works without the engine's part.
pub(crate) const ENGINE_INFO: Duration = Duration::from_secs(5);
/// Longest wait for an answer after an earlier answer did not come (a frozen engine), so that not
/// every command waits for the full time.
pub(crate) const ENGINE_ANSWER_AFTER_FAILURE: Duration = Duration::from_secs(1);
/// Longest wait for the engine to measure the disk usage of images, containers and volumes.
pub(crate) const DISK_USAGE: Duration = Duration::from_secs(60);
/// Time between checks of the version of an engine that answers.
pub(crate) const ENGINE_VERSION_REFRESH: Duration = Duration::from_secs(30);
/// Time between checks of the version of an engine that does not answer.
pub(crate) const ENGINE_VERSION_RETRY: Duration = Duration::from_secs(1);
/// Longest wait of a request for an engine that listens, but still restores its containers.
pub(crate) const ENGINE_START: Duration = Duration::from_secs(300);
/// Longest wait of a request for the first check of the engine's version.
pub(crate) const ENGINE_VERSION_WAIT: Duration = Duration::from_millis(500);
/// Time from the order to stop until open connections are cut.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(3);
/// Wait after `accept` failed (mostly: out of file descriptors).
pub(crate) const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// Values in all filters of a request to a task's socket; each is compared with every object.
pub(crate) const TASK_FILTER_VALUES_MAX: usize = 1_000;
/// Size from which a JSON body counts as large, and how many such requests are served at once.
pub(crate) const LARGE_BODY_BYTES: usize = 128 << 10;
pub(crate) const LARGE_BODIES_MAX: usize = 2;
/// Elements of all lists in a request. Each takes about a kilobyte until the request is checked.
pub(crate) const LIST_ELEMENTS_MAX: usize = 100_000;
/// Members of all objects in a request, such as labels. Each takes about half a kilobyte.
pub(crate) const OBJECT_MEMBERS_MAX: usize = 100_000;
/// The same for a request that only passes through to the engine. A container has four members for each
/// published port, and may publish all ports.
pub(crate) const ENGINE_OBJECT_MEMBERS_MAX: usize = 300_000;
