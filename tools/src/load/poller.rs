//! Which connections of the load generator can be read or written.

pub(super) use system::Poller;

#[cfg(target_os = "linux")]
mod system {
    use rustix::event::{PollFd, PollFlags, Timespec, epoll, poll};
    use rustix::fd::OwnedFd;
    use rustix::io::Errno;
    use std::io;
    use std::net::TcpStream;
    use std::time::Duration;

    /// How many connections one wait tells of.
    const EVENTS: usize = 256;

    /// An edge-triggered epoll.
    pub struct Poller {
        epoll: OwnedFd,
        events: Vec<epoll::Event>,
        /// How many of the events were taken.
        taken: usize,
    }

    impl Poller {
        /// Watches these connections, which it knows by their places from then on.
        pub fn new<'a>(streams: impl Iterator<Item = &'a TcpStream>) -> io::Result<Self> {
            let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
            let flags = epoll::EventFlags::IN | epoll::EventFlags::OUT | epoll::EventFlags::ET;
            for (place, stream) in (0..).zip(streams) {
                epoll::add(&epoll, stream, epoll::EventData::new_u64(place), flags)?;
            }
            Ok(Poller { epoll, events: Vec::with_capacity(EVENTS), taken: 0 })
        }

        /// Waits until a connection can be read or written, or for this time, which is below a
        /// second. An epoll counts in milliseconds, so an exact wait costs another system call.
        pub fn wait(&mut self, time: Duration, is_exact: bool) -> io::Result<()> {
            self.events.clear();
            self.taken = 0;
            let mut wait = Timespec { tv_sec: 0, tv_nsec: time.as_nanos() as i64 };
            if is_exact {
                match poll(&mut [PollFd::new(&self.epoll, PollFlags::IN)], Some(&wait)) {
                    Ok(_) | Err(Errno::INTR) => wait.tv_nsec = 0,
                    Err(error) => return Err(error.into()),
                }
            }
            let events = rustix::buffer::spare_capacity(&mut self.events);
            match epoll::wait(&self.epoll, events, Some(&wait)) {
                Ok(_) | Err(Errno::INTR) => Ok(()),
                Err(error) => Err(error.into()),
            }
        }

        /// The place of the next connection that the last wait found, and whether it can be read.
        pub fn next_ready(&mut self) -> Option<(usize, bool)> {
            let epoll::Event { flags, data, .. } = *self.events.get(self.taken)?;
            self.taken += 1;
            Some((data.u64() as usize, flags != epoll::EventFlags::OUT))
        }
    }
}

/// A benchmark also reads its figures from `/proc`, so it is refused elsewhere.
#[cfg(not(target_os = "linux"))]
mod system {
    use std::io;
    use std::net::TcpStream;
    use std::time::Duration;

    /// There is none.
    pub enum Poller {}

    impl Poller {
        pub fn new<'a>(_: impl Iterator<Item = &'a TcpStream>) -> io::Result<Self> {
            Err(io::Error::new(io::ErrorKind::Unsupported, "`bench` runs on Linux only"))
        }

        pub fn wait(&mut self, _: Duration, _: bool) -> io::Result<()> {
            match *self {}
        }

        pub fn next_ready(&mut self) -> Option<(usize, bool)> {
            match *self {}
        }
    }
}
