//! `swarmnet port forward`: a stream through the daemon for each connection, so that no failure ends the listener.
//!
//! The task sees each client as 127.0.0.1, which some databases trust. So other users of the host are refused.

use std::fs::File;
use std::io;
use std::net::{self, Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nix::sys::socket::{Shutdown, shutdown};
use nix::unistd::{dup2_stderr, dup2_stdout, geteuid};
use serde_json::Value;
use socket2::SockRef;
use swarmnet_agent::netlink::sock_diag::SockDiag;
use swarmnet_diagnostics::text::untrusted::plain;
use swarmnet_docker_client::transport::Upgraded;
use swarmnet_engine_api::forward_connection;
use swarmnet_model::diagnostics::task_stream::ForwardRequest;
use tokio::io::{stdin, stdout};
use tokio::net::tcp::WriteHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use super::api::{ask_json, runtime, stream};
use crate::cli::ForwardArgs;
use crate::tcp::accept::accept;

const ROUTE: &str = "POST /swarm/port/connect";
/// Connections that are being opened at a time: a node queues only a few orders.
const OPENING_MAX: usize = 8;
/// Connections at a time, with two descriptors each; further ones wait in the backlog.
const CONNECTIONS_MAX: usize = 500;
const ROOT: u32 = 0;

pub(super) fn run(args: &ForwardArgs) -> anyhow::Result<()> {
    let request = ForwardRequest { target: args.service.clone(), port: args.ports.1 };
    ask_json::<Value>(&args.daemon.socket, ROUTE, &request)?;
    let (runtime, opening) = (runtime()?, Semaphore::new(OPENING_MAX));
    let open = async || {
        let _turn = opening.acquire().await?;
        stream(&args.daemon.socket, ROUTE, &request).await
    };
    let ended = runtime.block_on(async {
        if args.stdio { over_stdio(open().await?).await } else { listen(args, open).await }
    });
    // A read of the standard input cannot be cancelled.
    runtime.shutdown_background();
    ended
}

async fn listen(
    args: &ForwardArgs,
    open: impl AsyncFn() -> anyhow::Result<Upgraded>,
) -> anyhow::Result<()> {
    let (local, remote) = args.ports;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, local))
        .await
        .with_context(|| format!("listening on 127.0.0.1:{local}"))?;
    println!(
        "Forwarding {} to port {remote} of {}. Press Ctrl-C to stop.",
        listener.local_addr()?,
        plain(&args.service)
    );
    let users = admitted_users();
    let serve = async |mut client: TcpStream| {
        client.set_nodelay(true)?;
        // Until the task's output is complete, closing the socket resets it, even if this process is killed.
        SockRef::from(&client).set_linger(Some(Duration::ZERO))?;
        check_user(&client, &users)?;
        let daemon = open().await?;
        let (from_client, to_client) = client.split();
        // The client knows how its connection has ended.
        let _ended = forward_connection(daemon, from_client, to_client, half_close).await;
        anyhow::Ok(())
    };
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            (client, _) = accept(&listener), if connections.len() < CONNECTIONS_MAX => connections.push(serve(client)),
            Some(ended) = connections.next() => if let Err(error) = ended {
                eprintln!("! failed to forward a connection: {}", plain(&format!("{error:#}")));
            },
        }
    }
}

/// Returns the ids of root and of this command's user. Under sudo, that is also the user who has typed it, to whom
/// the sockets of `ssh -L` belong.
fn admitted_users() -> Vec<u32> {
    let mut users = vec![ROOT, geteuid().as_raw()];
    users.extend(std::env::var("SUDO_UID").ok().and_then(|id| id.parse::<u32>().ok()));
    users
}

/// Refuses a client unless one of these users has its socket open.
fn check_user(client: &TcpStream, users: &[u32]) -> anyhow::Result<()> {
    let (SocketAddr::V4(from), SocketAddr::V4(to)) = (client.peer_addr()?, client.local_addr()?)
    else {
        bail!("the client does not use IPv4");
    };
    let owner = SockDiag::open().and_then(|sockets| sockets.tcp_owner(from, to));
    let user = owner
        .context("asking the kernel for the client's user")?
        .context("the client has already closed its socket, so its user is unknown; use --stdio")?;
    ensure!(users.contains(&user), "it comes from user {user}, but only you and root may connect");
    Ok(())
}

fn half_close(client: WriteHalf<'_>) -> io::Result<()> {
    let socket = SockRef::from(client.as_ref());
    socket.set_linger(None)?;
    socket.shutdown(net::Shutdown::Write)
}

async fn over_stdio(daemon: Upgraded) -> anyhow::Result<()> {
    Ok(forward_connection(daemon, stdin(), stdout(), |_| close_output()).await?)
}

/// Ends the output, whether it is a socket or a pipe. sshd passes the end on only when the error output has ended, too.
fn close_output() -> io::Result<()> {
    let _no_socket = shutdown(io::stdout().as_raw_fd(), Shutdown::Write);
    let null = File::options().write(true).open("/dev/null")?;
    Ok(dup2_stdout(&null).and(dup2_stderr(&null))?)
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test]
    async fn a_client_needs_an_open_socket_of_an_admitted_user() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        let own = geteuid().as_raw();
        check_user(&accepted, &admitted_users()).unwrap();
        let refusal = check_user(&accepted, &[own + 1]).unwrap_err().to_string();
        assert!(refusal.contains(&format!("from user {own},")), "{refusal}");

        client.shutdown().await.unwrap();
        check_user(&accepted, &[own]).unwrap();

        drop(client);
        // A child of another test may have the socket until it starts its program.
        let closed = async {
            while check_user(&accepted, &[own]).is_ok() {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(Duration::from_secs(10), closed).await.unwrap();
        let refusal = check_user(&accepted, &[ROOT, own]).unwrap_err().to_string();
        assert!(refusal.contains("has already closed"), "{refusal}");
    }
}
