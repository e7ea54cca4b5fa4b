//! One connection, with its queues and the readers of its streams.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn_proto::{
    Connection, ConnectionError, ConnectionEvent, ConnectionHandle, Dir, Endpoint, EndpointEvent,
    Event, FrameStats, Incoming, StreamEvent, StreamId, VarInt,
};

use super::config::{ACK_DELAY, ACK_EVERY, Settings};
use super::congestion::Signals;
use super::io::{Host, Io, Received};
use super::mtu::MtuWatch;
use super::queue::{Batch, Queue, Stream};
use super::records::Reader;
use super::tls::{Credentials, Identity};
use crate::transport::counters::add;
use crate::transport::key::Key;
use crate::transport::stats::{LinkStats, log_path_mtu};
use crate::transport::transfers::{SHORT, is_slow};
use crate::transport::wire::{Kind, LARGEST_DATAGRAM, Rejection};

/// How long an idle connection, and one with unacknowledged messages, go without an acknowledgement
/// before they ask for one. The answer ends QUIC's backoff.
const IDLE_PING: Duration = Duration::from_secs(1);
const BUSY_PING: Duration = Duration::from_millis(100);

/// An idle connection checks that its path still carries long packets if none was acknowledged for
/// this long. It ends after so many unanswered probes, which is about as soon as a busy one does.
const PROBE_AFTER: Duration = Duration::from_secs(2);
const PROBE_INTERVAL: Duration = Duration::from_millis(180);
const PROBES: u32 = 15;

/// Such a probe: a datagram that nearly fills QUIC's smallest packet. No [`Kind`] has the number 0.
const PROBE: &[u8] = &[0; 1160];

/// How long a new connection asks for undelayed acknowledgements, to measure its round trip.
const WARM_UP: Duration = Duration::from_secs(10);

/// The time without an acknowledgement after which a peer counts as unresponsive.
const UNRESPONSIVE: Duration = Duration::from_secs(2);

/// How many urgent packets may pass the congestion window between two checks of the connection.
const EXEMPT_PACKETS: u32 = 32;

/// The time constant of the measured loss, and the fewest packets that it is a share of.
const LOSS_MEMORY: Duration = Duration::from_secs(10);
const LOSS_SAMPLE: f64 = 100.0;

/// How long packets wait when the socket's send buffer is full.
const SEND_RETRY: Duration = Duration::from_micros(500);

pub(super) struct Link {
    pub handle: ConnectionHandle,
    pub key: Key,
    pub since: Instant,
    /// The other end, once it is known to be the right one.
    pub peer: Option<Identity>,
    /// Whether anything has happened since the last transmission.
    pub is_touched: bool,
    /// When the next timer fires.
    pub due: Option<Instant>,
    /// The memory of the queues, without large messages.
    pub queued: usize,
    own: Identity,
    connection: Box<Connection>,
    settings: Settings,
    signals: Arc<Signals>,
    queues: [Queue; Stream::COUNT],
    /// The incoming streams, and whether each has bytes to read.
    readers: Vec<(StreamId, Reader, bool)>,
    /// The number of received frames, and of those with messages.
    frames: (u64, u64),
    is_heard: bool,
    /// When the last packet arrived.
    last_packet: Instant,
    /// The number of acknowledged packets, and when it last grew.
    acked: (u64, Instant),
    /// The same for long packets. The time also moves while no message is overdue.
    progress: (u64, Instant),
    /// The number of probes since a long packet was last acknowledged, and when the next is due.
    probes: (u32, Instant),
    owed: Option<OwedAck>,
    /// Whether a datagram waits, and how many more packets may be exempt.
    has_urgent: bool,
    exemptions: u32,
    /// How many pings the next transmission sends.
    pings: u32,
    /// The free space for datagrams when none waits.
    datagram_space: usize,
    /// Packets that the socket has not taken, and the size of each.
    unsent: Option<(Vec<u8>, usize)>,
    loss: Loss,
    mtu: MtuWatch,
}

/// Received packets that have not been acknowledged. quinn holds acknowledgements back while its
/// own window is full, so two senders with full windows would wait for each other.
struct OwedAck {
    packets: u32,
    since: Instant,
    /// The number of acknowledgements that had been sent by then.
    sent: u64,
}

/// Counts of sent and lost packets.
struct Loss {
    at: Instant,
    total: (u64, u64),
    recent: (f64, f64),
}

impl Link {
    pub fn dial(
        endpoint: &mut Endpoint,
        to: SocketAddr,
        credentials: &Credentials,
        own: Identity,
        settings: &Settings,
        now: Instant,
    ) -> Option<Self> {
        let (mut config, signals) = (credentials.client(own), Arc::default());
        config.transport_config(settings.connection(&signals));
        let opened = endpoint.connect(now, config, to, "chainring").ok()?;
        Some(Self::new(opened, signals, &credentials.key, own, settings, now))
    }

    pub fn accept(
        endpoint: &mut Endpoint,
        incoming: Incoming,
        credentials: &Credentials,
        own: Identity,
        settings: &Settings,
        now: Instant,
    ) -> Option<Self> {
        let (mut config, signals) = (credentials.server(own), Arc::default());
        config.transport_config(settings.connection(&signals));
        let opened = endpoint.accept(incoming, now, &mut Vec::new(), Some(config.into())).ok()?;
        Some(Self::new(opened, signals, &credentials.key, own, settings, now))
    }

    fn new(
        (handle, mut connection): (ConnectionHandle, Connection),
        signals: Arc<Signals>,
        key: &Key,
        own: Identity,
        settings: &Settings,
        now: Instant,
    ) -> Self {
        Link {
            handle,
            key: key.clone(),
            since: now,
            peer: None,
            is_touched: true,
            due: None,
            queued: 0,
            own,
            datagram_space: connection.datagrams().send_buffer_space(),
            frames: count(&connection.stats().frame_rx),
            connection: Box::new(connection),
            settings: settings.clone(),
            signals,
            queues: Default::default(),
            readers: Vec::new(),
            is_heard: false,
            last_packet: now,
            acked: (0, now),
            progress: (0, now),
            probes: (0, now + PROBE_AFTER),
            owed: None,
            has_urgent: false,
            pings: 0,
            exemptions: EXEMPT_PACKETS,
            unsent: None,
            loss: Loss { at: now, total: (0, 0), recent: (0.0, 0.0) },
            mtu: MtuWatch::new(settings.mtu, now),
        }
    }

    pub fn is_client(&self) -> bool {
        self.connection.side().is_client()
    }

    pub fn is_open(&self) -> bool {
        self.peer.is_some() && !self.is_closed()
    }

    /// Returns whether the connection need not be replaced. quinn does not repeat a lost request
    /// for quick acknowledgements, without which each loss takes longer to repair.
    pub fn is_adequate(&self, now: Instant) -> bool {
        let is_tuned = || self.connection.stats().frame_rx.ack_frequency > 0;
        self.is_open() && (now < self.since + UNRESPONSIVE || is_tuned())
    }

    pub fn is_closed(&self) -> bool {
        self.connection.is_closed()
    }

    pub fn is_responsive(&self, now: Instant) -> bool {
        now < self.acked.1 + UNRESPONSIVE
    }

    /// Returns the client's generation and boot id, which both ends know.
    pub fn rank(&self) -> (u64, u128) {
        let client = self.peer.filter(|_| !self.is_client()).unwrap_or(self.own);
        (client.generation, client.boot_id)
    }

    pub fn stats(&self, now: Instant) -> LinkStats {
        let (round_trip, (sent, lost)) = (self.connection.rtt(), self.loss.recent);
        let oldest = self.queues.iter().filter_map(Queue::oldest).map(|it| it.since).min();
        let is_moving = now < self.progress.1 + 3 * round_trip + BUSY_PING;
        let waited = |since| now.saturating_duration_since(since + round_trip + ACK_DELAY);
        LinkStats {
            peer: self.connection.remote_address(),
            is_quic: true,
            round_trip,
            loss: Some((lost / sent.max(LOSS_SAMPLE)).min(1.0)),
            queue_delay: oldest.filter(|_| is_moving).map_or(Duration::ZERO, waited),
        }
    }

    /// Queues a batch's records. All connections together have `free` bytes left.
    pub fn submit(&mut self, batch: &mut Batch, free: usize, host: &dyn Host, now: Instant) {
        let Settings { kept, patience, .. } = self.settings;
        // One peer, and above all a dead one, must leave space for the others.
        let share = if now < self.acked.1 + IDLE_PING { kept / 4 * 3 } else { kept / 4 };
        let limit = share.min(self.queued + free);
        if self.is_idle() {
            self.progress.1 = now;
        }
        let mut bytes = &batch.bytes[..];
        for &(stream, length) in &batch.records {
            let record = bytes.split_off(..length).unwrap_or_default();
            if stream == Stream::Urgent && self.submit_datagram(Kind::Messages, record) {
                continue;
            }
            let queue = &mut self.queues[stream as usize];
            let is_full = self.queued >= limit && queue.bytes() + length > SHORT;
            if is_full || queue.oldest().is_some_and(|it| now > it.since + patience) {
                add(&host.counters().send_failed, 1);
            } else if queue.push(record, stream == Stream::Log && batch.has_logged, now) {
                batch.has_logged |= stream == Stream::Log;
                (self.queued, self.is_touched) = (self.queued + length, true);
            }
        }
    }

    pub fn submit_large(&mut self, record: Vec<Bytes>, now: Instant) {
        if self.is_idle() {
            self.progress.1 = now;
        }
        self.queues[Stream::Large as usize].push_shared(record, now);
        self.is_touched = true;
    }

    /// Queues a datagram. Returns `false` if it is too long.
    pub fn submit_datagram(&mut self, kind: Kind, body: &[u8]) -> bool {
        self.queue_datagram([&[kind as u8], body].concat().into())
    }

    fn queue_datagram(&mut self, datagram: Bytes) -> bool {
        (self.has_urgent, self.is_touched) = (true, true);
        self.connection.datagrams().send(datagram, true).is_ok()
    }

    /// Returns whether the packet was authentic and new.
    pub fn on_packet(&mut self, event: ConnectionEvent, now: Instant) -> bool {
        self.connection.handle_event(event);
        let stats = self.connection.stats();
        let before = std::mem::replace(&mut self.frames, count(&stats.frame_rx));
        if self.frames.1 > before.1 {
            let sent = stats.frame_tx.acks;
            self.owed.take_if(|owed| owed.sent != sent);
            self.owed.get_or_insert(OwedAck { packets: 0, since: now, sent }).packets += 1;
        }
        if self.frames != before {
            self.is_heard = true;
            self.last_packet = now;
        }
        self.is_touched = true;
        self.frames != before
    }

    /// Fires timers and takes events. Returns the other end if the handshake has just finished.
    pub fn poll(&mut self, endpoint: &mut Endpoint, now: Instant) -> Option<Identity> {
        let connection = &mut *self.connection;
        self.is_touched = true;
        if self.due.is_some_and(|due| due <= now) {
            connection.handle_timeout(now);
        }
        while let Some(event) = connection.poll_endpoint_events() {
            // `discard` reports the end, since the endpoint then reuses the handle.
            if !event.is_drained()
                && let Some(event) = endpoint.handle_event(self.handle, event)
            {
                connection.handle_event(event);
            }
        }
        let mut peer = None;
        while let Some(event) = connection.poll() {
            match event {
                Event::Connected => peer = Identity::of_peer(connection),
                Event::Stream(StreamEvent::Opened { .. }) => {
                    while let Some(id) = connection.streams().accept(Dir::Uni) {
                        self.readers.push((id, Reader::default(), true));
                    }
                }
                Event::Stream(StreamEvent::Readable { id }) => {
                    self.readers.iter_mut().filter(|it| it.0 == id).for_each(|it| it.2 = true);
                }
                Event::ConnectionLost { reason: ConnectionError::TransportError(error) }
                    if self.peer.is_some() =>
                {
                    let peer = connection.remote_address();
                    tracing::warn!(%peer, %error, "a QUIC connection has failed: opening another");
                }
                Event::ConnectionLost { reason } => {
                    tracing::debug!(peer = %connection.remote_address(), %reason, "QUIC ended");
                }
                _ => {}
            }
        }
        peer
    }

    /// Passes on what has arrived, and forgets what the peer has acknowledged.
    pub fn read(&mut self, host: &dyn Host, now: Instant, emit: &mut dyn FnMut(Received)) {
        if self.peer.is_none() || !std::mem::take(&mut self.is_heard) {
            return;
        }
        emit(Received::Packet);
        self.on_acks(host, now);
        while let Some(datagram) = self.connection.datagrams().recv() {
            if datagram != PROBE {
                emit(Received::Datagram(datagram));
            }
        }
        let mut is_damaged = false;
        for (id, reader, is_readable) in self.readers.iter_mut().filter(|it| it.2) {
            *is_readable = false;
            let mut stream = self.connection.recv_stream(*id);
            let Ok(mut chunks) = stream.read(true) else { continue };
            while !is_damaged {
                is_damaged = match chunks.next(usize::MAX) {
                    Ok(Some(chunk)) => {
                        reader.feed(chunk.bytes, (&self.settings.budget, host, now), emit).is_err()
                    }
                    Err(quinn_proto::ReadError::Blocked) => break,
                    // A stream lasts as long as its connection.
                    Ok(None) | Err(_) => true,
                };
            }
            _ = chunks.finalize(); // a transmission follows anyway
        }
        if is_damaged {
            host.refuse(self.connection.remote_address(), Rejection::Damaged);
            self.close(now);
        }
    }

    /// Sends what is urgent, and what the window and the pacer allow.
    pub fn transmit(&mut self, io: &mut Io<'_>) {
        self.is_touched = false;
        for (index, queue) in self.queues.iter_mut().enumerate() {
            queue.write(&mut self.connection, index == Stream::Urgent as usize);
        }
        let to = self.connection.remote_address();
        let signals = &self.signals;
        self.unsent.take_if(|(packets, size)| send_burst(io.host, signals, packets, *size, to));
        for _ in 0..std::mem::take(&mut self.pings) {
            self.connection.ping();
            self.send_exempt(io);
        }
        while self.has_urgent && self.exemptions > 0 {
            self.exemptions -= 1;
            self.send_exempt(io);
            self.has_urgent = self.connection.datagrams().send_buffer_space() < self.datagram_space;
        }
        let most = LARGEST_DATAGRAM / usize::from(self.connection.current_mtu());
        while self.unsent.is_none() && self.send(most, io) {}
        let is_due = |it: &mut OwedAck| it.packets >= ACK_EVERY || io.now >= it.since + ACK_DELAY;
        if let Some(owed) = self.owed.take_if(is_due)
            && self.connection.stats().frame_tx.acks == owed.sent
        {
            self.send_exempt(io);
        }
        // A first packet is not repeated: a new attempt measures the round trip correctly.
        let timer = self.connection.poll_timeout().filter(|_| self.frames.0 > 0);
        self.due = timer.into_iter().chain(self.unsent.as_ref().map(|_| io.now + SEND_RETRY)).min();
    }

    /// Measures loss, probes a silent peer, and closes the connection if it makes no progress.
    pub fn maintain(&mut self, is_current: bool, host: &dyn Host, now: Instant) {
        let (is_idle, path) = (self.is_idle(), self.connection.stats().path);
        let total = (path.sent_packets, path.lost_packets);
        let (sent, lost) = (total.0 - self.loss.total.0, total.1 - self.loss.total.1);
        let kept = (-now.duration_since(self.loss.at).div_duration_f64(LOSS_MEMORY)).exp();
        let Loss { recent, .. } = self.loss;
        let recent = (recent.0 * kept + sent as f64, recent.1 * kept + lost as f64);
        self.loss = Loss { at: now, total, recent };
        add(&host.counters().fragments_sent, sent);
        add(&host.counters().fragments_repeated, lost);
        self.exemptions = EXEMPT_PACKETS;
        self.queues.iter_mut().for_each(Queue::shrink);
        // A silent peer answers no probe of any size.
        if is_current
            && now < self.acked.1 + BUSY_PING
            && let Some(passes) = self.mtu.take_change(&path, now)
        {
            log_path_mtu(self.connection.remote_address(), passes.into(), self.settings.mtu.into());
        }

        let pause = if is_idle { IDLE_PING } else { BUSY_PING + path.min_rtt };
        let is_needed = is_current || !is_idle;
        // Short packets may pass where long ones do not.
        let progressed = if is_idle { self.acked.1 } else { self.progress.1 };
        let is_stuck =
            (is_needed || self.peer.is_none()) && now > progressed + self.settings.patience;
        // QUIC's own timeout grows with the round trip, which a pause of the peer inflates. A dead
        // connection that outlived the current one would take its place.
        if is_stuck || now > self.last_packet + self.settings.patience {
            self.close(now);
        } else if is_needed && now > self.acked.1 + pause {
            // quinn deducts an acknowledgement's delay only down to the shortest round trip that it
            // has seen. So a new connection asks for some that are not delayed.
            self.pings = if is_idle && now < self.since + WARM_UP { ACK_EVERY } else { 1 };
        }
        if is_current && is_idle && now >= self.probes.1 {
            self.probe_path(now);
        }
        self.is_touched |= self.has_urgent || self.pings > 0;
    }

    /// Without this, a chain would find each link that has narrowed only when it writes to it.
    fn probe_path(&mut self, now: Instant) {
        if self.probes.0 == PROBES {
            return self.close(now);
        }
        let is_sent = self.queue_datagram(Bytes::from_static(PROBE));
        self.probes = (self.probes.0 + u32::from(is_sent), now + PROBE_INTERVAL);
    }

    pub fn close(&mut self, now: Instant) {
        self.connection.close(now, VarInt::from_u32(0), Bytes::new());
    }

    /// Tells the peer that the connection is closed, if it has ever answered, and frees its handle.
    pub fn discard(mut self, endpoint: &mut Endpoint, io: &mut Io<'_>) {
        if self.frames.0 > 0 {
            self.send_exempt(io);
        }
        let long = self.queues.iter().filter_map(Queue::oldest).filter(|it| it.length > SHORT);
        add(&io.host.counters().large_given_up, long.count() as u64);
        let partial = self.readers.iter().filter(|it| it.1.is_waiting());
        add(&io.host.counters().large_incomplete, partial.count() as u64);
        endpoint.handle_event(self.handle, EndpointEvent::drained());
    }

    fn is_idle(&self) -> bool {
        self.queues.iter().all(|queue| queue.oldest().is_none())
    }

    fn on_acks(&mut self, host: &dyn Host, now: Instant) {
        let (acked, long) =
            (self.signals.acked.load(Relaxed), self.signals.long_acked.load(Relaxed));
        if acked == self.acked.0 {
            return;
        }
        self.acked = (acked, now);
        let mut has_progressed = long != self.progress.0;
        if has_progressed {
            self.probes = (0, now + PROBE_AFTER);
        }
        self.queues.iter_mut().for_each(|queue| has_progressed |= queue.forget_acked());
        let [usual @ .., large] = &self.queues;
        self.queued = usual.iter().map(Queue::bytes).sum();
        if has_progressed {
            self.progress = (long, now);
            let mut oldest = usual.iter().filter_map(Queue::oldest);
            if large.oldest().is_some() || oldest.any(|it| is_slow(it.length, it.since, now)) {
                host.transfers().note_progress(now);
            }
        }
    }

    fn send_exempt(&mut self, io: &mut Io<'_>) {
        self.signals.is_exempt.store(true, Relaxed);
        self.send(1, io);
        self.signals.is_exempt.store(false, Relaxed);
    }

    /// Sends up to `most` packets, and returns whether there were any.
    fn send(&mut self, most: usize, Io { host, now, buffers }: &mut Io<'_>) -> bool {
        let packets = &mut buffers.packets;
        packets.clear();
        let Some(transmit) = self.connection.poll_transmit(*now, most, packets) else {
            return false;
        };
        let to = transmit.destination;
        if transmit.segment_size.is_none() && packets.len() <= self.connection.current_mtu().into()
        {
            host.send_packet(&mut buffers.bundle, packets, to);
            return true;
        }
        host.send_bundle(&mut buffers.bundle);
        match transmit.segment_size {
            Some(size) if send_burst(*host, &self.signals, packets, size, to) => {}
            Some(size) => self.unsent = Some((packets.clone(), size)),
            None => host.send_probe(packets, to),
        }
        true
    }
}

/// Sends packets of `size` bytes, unless they have to wait for space in the send buffer. Half of
/// that is left to urgent packets. Other peers' packets may fill the rest for seconds, so a link
/// with little else in flight does not wait.
fn send_burst(host: &dyn Host, signals: &Signals, all: &[u8], size: usize, to: SocketAddr) -> bool {
    let little = all.len() + ACK_EVERY as usize * size;
    let may_send = signals.in_flight.load(Relaxed) <= little as u64 || host.is_writable();
    may_send && host.send_segments(all, size, to)
}

/// Returns the number of frames that may be alone in a packet, and of those with messages.
fn count(frames: &FrameStats) -> (u64, u64) {
    let messages = frames.stream + frames.datagram;
    let acks = frames.acks + frames.ping + frames.immediate_ack + frames.ack_frequency;
    let flow =
        frames.max_data + frames.max_stream_data + frames.data_blocked + frames.stream_data_blocked;
    let ids = frames.new_connection_id + frames.retire_connection_id;
    let state = frames.crypto + u64::from(frames.handshake_done) + frames.connection_close;
    (messages + acks + flow + ids + state, messages)
}
