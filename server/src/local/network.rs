//! The network that `--network` simulates, and when a packet on it arrives.
//!
//! Settings apply to each direction of each pair of nodes, and change `zones` if no profile is
//! named. The relay shares the cores, so a busy machine adds delay, and can lose packets that are
//! not counted.

use crate::config::units::parse_size;
use bytesize::ByteSize;
use serde::{Serialize, Serializer};
use std::fmt::{self, Display, Formatter};
use std::iter::Sum;
use std::str::FromStr;
use std::time::{Duration, Instant};

/// The largest IP packet, as on Ethernet.
pub const MTU: usize = 1500;

/// The profile that applies if none is named.
const ZONES: Network = Network {
    round_trip: Duration::from_millis(1),
    jitter: Duration::from_micros(50),
    loss_percent: 0.0,
    megabits: 1000.0,
    queue: 2_000_000,
};

const REGIONS: Network = Network {
    round_trip: Duration::from_millis(30),
    jitter: Duration::from_micros(300),
    queue: 4_000_000,
    ..ZONES
};

const NARROW: Network = Network {
    round_trip: Duration::from_millis(2),
    jitter: Duration::ZERO,
    megabits: 100.0,
    queue: 64_000,
    ..ZONES
};

/// The properties of each direction of a link. It is parsed from a profile, settings or both, as in
/// `regions,rtt=80ms,loss=1%`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Network {
    round_trip: Duration,
    /// The most that chance adds to a packet's delay.
    jitter: Duration,
    loss_percent: f64,
    /// The rate, in Mbit/s.
    megabits: f64,
    /// The bytes that may wait to be sent.
    queue: u64,
}

impl Network {
    /// Says whether packets are lost at random.
    pub fn is_lossy(&self) -> bool {
        self.loss_percent > 0.0
    }

    fn time_to_send(&self, bytes: u64) -> Duration {
        Duration::from_secs_f64(bytes as f64 * 8.0 / (self.megabits * 1e6))
    }

    fn set(&mut self, setting: &str) -> Result<(), &'static str> {
        let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
        let value = value.trim();
        let number = |unit| value.strip_suffix(unit)?.trim().parse::<f64>().ok();
        let time = || {
            let time = humantime::parse_duration(value).ok();
            time.filter(|time| *time <= Duration::from_secs(10))
                .ok_or("write a duration of up to 10s, such as 30ms")
        };
        match name.trim() {
            "rtt" => self.round_trip = time()?,
            "jitter" => self.jitter = time()?,
            "loss" => {
                self.loss_percent = (number("%").or((value == "0").then_some(0.0)))
                    .filter(|percent| (0.0..=100.0).contains(percent))
                    .ok_or("write a percentage from 0% to 100%, such as 0.1%")?;
            }
            "rate" => {
                let units = [("kbit", 1e3), ("mbit", 1e6), ("gbit", 1e9)];
                let mut units =
                    units.into_iter().chain([("kbps", 1e3), ("mbps", 1e6), ("gbps", 1e9)]);
                self.megabits = (units.find_map(|(unit, bits)| Some(number(unit)? * bits / 1e6)))
                    .filter(|megabits| (0.01..=100_000.0).contains(megabits))
                    .ok_or("write a rate from 10kbit to 100Gbit, such as 100Mbit")?;
            }
            "queue" => {
                self.queue = parse_size(value)
                    .filter(|bytes| (MTU as u64..=100_000_000).contains(bytes))
                    .ok_or("write a size from 1500B to 100MB, such as 64kB")?;
            }
            _ => {
                return Err("write a profile (zones, regions or narrow), and then any of rtt=, \
                            jitter=, loss=, rate= and queue=, as in regions,rtt=80ms,loss=1%");
            }
        }
        Ok(())
    }
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut network = ZONES;
        for (place, part) in text.split(',').enumerate() {
            match (place, part.trim().to_lowercase().trim_end_matches("/s")) {
                (0, "zones") => {}
                (0, "regions") => network = REGIONS,
                (0, "narrow") => network = NARROW,
                (_, setting) => network.set(setting).map_err(|why| format!("`{part}`: {why}"))?,
            }
        }
        Ok(network)
    }
}

/// Writes all settings, in the form that is parsed.
impl Display for Network {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Network { round_trip, jitter, loss_percent, megabits, queue } = self;
        let [rtt, jitter] = [round_trip, jitter].map(|time| time.as_nanos() as f64 / 1e6);
        write!(f, "rtt={rtt}ms,jitter={jitter}ms,loss={loss_percent}%,rate={megabits}Mbit,")?;
        match queue % 1000 {
            0 => write!(f, "queue={}kB", queue / 1000),
            _ => write!(f, "queue={queue}B"),
        }
    }
}

impl Serialize for Network {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// What links were given to carry. Bytes include the headers of IP and of UDP or TCP.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Traffic {
    /// All bytes, including those that were dropped.
    pub offered_bytes: u64,
    /// The bytes that a full queue dropped.
    pub overflowed_bytes: u64,
    /// The bytes that were lost at random, or exceeded the MTU.
    pub lost_bytes: u64,
}

impl Traffic {
    /// Returns the increase since an earlier count.
    pub fn since(self, earlier: Traffic) -> Traffic {
        Traffic {
            offered_bytes: self.offered_bytes - earlier.offered_bytes,
            overflowed_bytes: self.overflowed_bytes - earlier.overflowed_bytes,
            lost_bytes: self.lost_bytes - earlier.lost_bytes,
        }
    }

    /// Returns the percentage that full queues dropped.
    pub fn overflow_percent(self) -> f64 {
        self.percent(self.overflowed_bytes)
    }

    fn percent(self, bytes: u64) -> f64 {
        100.0 * bytes as f64 / self.offered_bytes.max(1) as f64
    }
}

impl Sum for Traffic {
    fn sum<I: Iterator<Item = Traffic>>(all: I) -> Traffic {
        all.fold(Traffic::default(), |sum, one| Traffic {
            offered_bytes: sum.offered_bytes + one.offered_bytes,
            overflowed_bytes: sum.overflowed_bytes + one.overflowed_bytes,
            lost_bytes: sum.lost_bytes + one.lost_bytes,
        })
    }
}

impl Display for Traffic {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the network was offered {}; full queues dropped {:.1} %, and {:.1} % was lost",
            ByteSize(self.offered_bytes),
            self.overflow_percent(),
            self.percent(self.lost_bytes)
        )
    }
}

/// One direction of a link: a drop-tail queue that drains at the rate, followed by the delay. It
/// sees only the lengths of packets, and keeps their order.
pub struct Shaper {
    /// What it simulates.
    pub network: Network,
    /// What it has been given so far.
    pub traffic: Traffic,
    rng: fastrand::Rng,
    /// When the queue will be empty.
    idle_at: Instant,
    last_arrival: Instant,
}

impl Shaper {
    /// Creates one with an empty queue.
    pub fn new(network: Network, seed: u64) -> Self {
        let (rng, now) = (fastrand::Rng::with_seed(seed), Instant::now());
        Shaper { network, traffic: Traffic::default(), rng, idle_at: now, last_arrival: now }
    }

    /// Takes an IP packet. Returns when it arrives, or `None` if it is dropped.
    pub fn offer(&mut self, bytes: usize, now: Instant) -> Option<Instant> {
        if bytes > MTU || self.rng.f64() * 100.0 < self.network.loss_percent {
            self.traffic.lost_bytes += bytes as u64;
        } else if !self.time_until_room(bytes, now).is_zero() {
            self.traffic.overflowed_bytes += bytes as u64;
        } else {
            return Some(self.carry(bytes, now));
        }
        self.traffic.offered_bytes += bytes as u64;
        None
    }

    /// Takes bytes that are never dropped, and returns when the last of them arrives.
    pub fn carry(&mut self, bytes: usize, now: Instant) -> Instant {
        self.traffic.offered_bytes += bytes as u64;
        self.idle_at = self.idle_at.max(now) + self.network.time_to_send(bytes as u64);
        let delay = self.network.round_trip / 2 + self.network.jitter.mul_f64(self.rng.f64());
        self.last_arrival = self.last_arrival.max(self.idle_at + delay);
        self.last_arrival
    }

    /// Returns how long it takes until the queue has room for so many bytes, or is empty.
    pub fn time_until_room(&self, bytes: usize, now: Instant) -> Duration {
        let may_remain = self.network.queue.saturating_sub(bytes as u64);
        self.idle_at.saturating_duration_since(now + self.network.time_to_send(may_remain))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shaper(text: &str) -> (Shaper, Instant) {
        (Shaper::new(text.parse().unwrap(), 1), Instant::now())
    }

    #[test]
    fn settings_override_a_profile_and_are_printed_as_they_are_read() {
        for (text, all) in [
            ("narrow", "rtt=2ms,jitter=0ms,loss=0%,rate=100Mbit,queue=64kB"),
            (
                "regions,rtt=80ms,loss=1%",
                "rtt=80ms,jitter=0.3ms,loss=1%,rate=1000Mbit,queue=4000kB",
            ),
            (
                "rate=500 kbit/s, queue=2KiB",
                "rtt=1ms,jitter=0.05ms,loss=0%,rate=0.5Mbit,queue=2048B",
            ),
        ] {
            let network: Network = text.parse().unwrap();
            assert_eq!((network.to_string(), all.parse()), (all.to_string(), Ok(network)));
        }
        let wrong = " moon rtt=1ms,narrow rtt=30 rtt=1h loss=1 loss=nan% rate=0Mbit queue=1kB";
        for text in wrong.split(' ') {
            assert!(text.parse::<Network>().unwrap_err().contains("`: write a"), "{text}");
        }
    }

    #[test]
    fn packets_leave_at_the_rate_and_a_full_queue_drops_the_last() {
        let (mut link, start) = shaper("rtt=20ms,jitter=0,rate=8Mbit,queue=3kB");
        let mut offer = |ms| {
            let arrival = link.offer(1000, start + Duration::from_millis(ms));
            arrival.map(|at| (at - start).as_micros())
        };
        assert_eq!([0; 4].map(&mut offer), [Some(11_000), Some(12_000), Some(13_000), None]);
        assert_eq!([1, 1, 50].map(&mut offer), [Some(14_000), None, Some(61_000)]);
        let counted = Traffic { offered_bytes: 7000, overflowed_bytes: 2000, lost_bytes: 0 };
        assert_eq!(link.traffic, counted);
    }

    #[test]
    fn jitter_keeps_the_order_and_loss_takes_its_share() {
        let (mut link, start) = shaper("rtt=0,jitter=10ms,loss=10%");
        let sent = (0..10_000).map(|ms| start + Duration::from_millis(ms));
        let passed: Vec<_> = sent.filter_map(|at| Some((at, link.offer(MTU, at)?))).collect();
        assert!(passed.is_sorted_by_key(|(_, arrival)| *arrival));
        let longest = passed.iter().map(|(at, arrival)| *arrival - *at).max().unwrap();
        assert!((9..=10).contains(&longest.as_millis()), "{longest:?}");
        assert!((8_800..9_200).contains(&passed.len()), "{}", passed.len());
        assert_eq!(link.traffic.lost_bytes as usize, (10_000 - passed.len()) * MTU);
        assert_eq!(shaper("zones").0.offer(MTU + 1, start), None);
    }
}
