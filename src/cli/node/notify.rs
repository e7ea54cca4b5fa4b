//! Reports a node's state to the service manager, as in `sd_notify(3)`.

use std::convert::Infallible;
use std::env;
use std::ffi::OsStr;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// Sends a state such as `READY=1`, if a service manager listens: systemd with `Type=notify` does.
pub(super) fn tell_service_manager(state: &str) {
    let Some(name) = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else { return };
    let message = format!("{state}\n");
    let sent = address(&name)
        .and_then(|address| UnixDatagram::unbound()?.send_to_addr(message.as_bytes(), &address));
    if let Err(error) = sent {
        let socket = name.display();
        tracing::warn!(%error, %socket, "could not notify the service manager");
    }
}

/// Asks for more time to start, again and again, since a node first reads all of its store.
pub(super) async fn extend_start() -> Infallible {
    loop {
        tokio::time::sleep(Duration::from_secs(2)).await;
        tell_service_manager("EXTEND_TIMEOUT_USEC=60000000");
    }
}

/// Parses a socket path, or `@name` in Linux's abstract namespace.
fn address(name: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}
