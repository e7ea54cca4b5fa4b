//! What a node has measured of its link to another node.

use serde::{Deserialize, Serialize};
use std::fmt::{self, Display, Formatter};

/// The measurements of the link to one node.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MeasuredLink {
    /// The node at the other end.
    pub node: u32,
    /// `quic` or `udp`.
    pub transport: String,
    /// The smoothed round trip, in microseconds. Only QUIC measures it all the time.
    pub round_trip_us: u64,
    /// The recent packets to that node that were lost, in parts per million. Only QUIC measures it.
    pub loss_ppm: Option<u64>,
    /// Whether messages to that node wait for room on the link. Only QUIC measures it.
    pub is_full: bool,
}

impl MeasuredLink {
    /// The start of the name of a link's field in `INFO`.
    pub(crate) const FIELD: &str = "link_";
    pub(crate) const QUIC: &str = "quic";

    /// Returns the name and the text of its field in `INFO`.
    pub(crate) fn to_field(&self) -> (String, String) {
        let MeasuredLink { node, transport, round_trip_us, loss_ppm, is_full } = self;
        let full = if *is_full { ",full=1" } else { "" };
        let loss = loss_ppm.map(|ppm| format!(",loss_ppm={ppm}")).unwrap_or_default();
        let text = format!("transport={transport},round_trip_us={round_trip_us}{loss}{full}");
        (format!("{}{node}", Self::FIELD), text)
    }

    /// Reads a field of `INFO`, if it describes a link.
    pub(crate) fn from_field((name, text): (&String, &String)) -> Option<Self> {
        let part = |key: &str| text.split(',').find_map(|part| part.strip_prefix(key));
        Some(MeasuredLink {
            node: name.strip_prefix(Self::FIELD)?.parse().ok()?,
            transport: part("transport=")?.to_string(),
            round_trip_us: part("round_trip_us=")?.parse().ok()?,
            loss_ppm: part("loss_ppm=").and_then(|ppm| ppm.parse().ok()),
            is_full: part("full=") == Some("1"),
        })
    }
}

impl Display for MeasuredLink {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "to {} ({:.1} ms, ", self.node, self.round_trip_us as f64 / 1e3)?;
        if let Some(ppm) = self.loss_ppm {
            write!(f, "loss {:.1} %, ", ppm as f64 / 1e4)?;
        }
        write!(f, "{})", self.transport.to_uppercase())
    }
}
