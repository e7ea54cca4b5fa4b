//! Names each variant and field of the actors' released types. It is enough that this compiles.

use crate::{Chain, ChainStore, Ring, RingStore};
use chainring_model::coordinator::{self, Coordinator, CoordinatorState};
use chainring_model::nested::Nested;
use chainring_model::{Intact, chain, kv, membership, ring};
use stateright::actor::{Actor, Id};
use std::collections::{BTreeMap, BTreeSet};

/// Matches an enum without a wildcard, and builds each variant from values of the given types.
macro_rules! closed {
    ($enum:ty {
        $($variant:ident $(($($part:ty),+))? $({$($field:ident: $of:ty),+})?),+ $(,)?
    }) => {{
        type Enum = $enum;
        let _ = |value: Enum| match value {
            $(Enum::$variant { .. } => {})+
        };
        $(let _ = || Enum::$variant $(($(any::<$part>()),+))? $({$($field: any::<$of>()),+})?;)+
    }};
}

/// Builds a struct from values of the given types. The type `_` is one that has no public path.
macro_rules! built {
    ($struct:ty { $($field:ident: $of:ty),+ $(,)? }) => {{
        type Struct = $struct;
        let _ = || Struct { $($field: any::<$of>()),+ };
    }};
}

fn any<T>() -> T {
    unreachable!("the macros' closures are not called")
}

fn has_types<
    A: Actor<Msg = Msg, Timer = Timer, State = State, Storage = S, Random = ()>,
    Msg,
    Timer,
    State,
    S,
>() {
}

pub fn of_chain() {
    has_types::<Chain, chain::Msg, chain::Timer, chain::ChainState<ChainStore>, ChainStore>();
    closed!(chain::Msg {
        Opened(chain::msg::Opened),
        Invoke(chain::msg::Invoke),
        Return(chain::msg::Return),
        Request(chain::msg::Request),
        Reply(chain::msg::Reply),
        Redirect(chain::msg::Redirect),
        Update(chain::msg::Update),
        Missing(chain::msg::Missing),
        Ack(chain::msg::Ack),
        Scan(chain::msg::Scan),
        Scanned(chain::msg::Scanned),
        Fetch(chain::msg::Fetch),
        Rows(chain::msg::Rows),
        Caught(chain::msg::Caught),
        Changes(chain::msg::Changes),
        Views(coordinator::Msg<chain::View, chain::Report>),
        ScanFor(chain::msg::ScanFor),
        Resume(chain::msg::Resume),
        Resumed(chain::msg::Resumed),
        Durable(chain::msg::Durable),
        Unsure(chain::msg::Unsure),
    });
    closed!(chain::Timer {
        Resend,
        Heartbeat,
        Lapse(u8),
        Silence,
        Learn,
        Follow,
        Views(coordinator::Timer),
        Retry(u32),
        Deadline(u32),
    });
    closed!(chain::Key {
        View,
        Committed,
        Started,
        Lane(Id, u32),
        Log(u64),
        Data(kv::Key),
        Views(coordinator::Key),
        Transfer,
        Tombstone(kv::Key),
        Term,
    });
    closed!(chain::Row {
        View(chain::View),
        Committed { index: u64, keys: u64 },
        Incarnation(u32),
        Lane { incarnation: u32, seq: u64, outcome: kv::Outcome },
        Entry(chain::Entry),
        Data { index: u64, value: kv::Value },
        Views(coordinator::Row<chain::View>),
        Transfer(chain::Transfer),
        Tombstone { index: u64 },
        Touched { id: kv::OpId, key: kv::Key },
        Term(chain::Term),
    });
    closed!(Chain {
        Replica(chain::Replica<ChainStore>),
        Gateway(chain::Gateway<ChainStore>),
        Coordinator(Coordinator<chain::View, Nested<ChainStore>>),
        Script(chain::Script),
    });
    closed!(chain::ChainState<ChainStore> {
        Stopped,
        Replica(chain::ReplicaState<ChainStore>),
        Gateway(chain::GatewayState<ChainStore>),
        Coordinator(CoordinatorState<chain::View, chain::Report, Nested<ChainStore>>),
        Script(chain::ScriptState),
    });
    built!(chain::ReplicaState<ChainStore> {
        store: ChainStore,
        view: chain::View,
        committed: u64,
        keys: u64,
        window: chain::Window,
        retained: u64,
        held: chain::RetainedLog,
        transfer: Option<chain::Transfer>,
        progress: chain::Progress,
        doubt: u64,
        early: u64,
        resent: u32,
        unheard: u32,
        lease: chain::Lease,
    });
    built!(chain::GatewayState<ChainStore> {
        store: ChainStore,
        incarnation: u32,
        view: chain::View,
        lanes: _,
    });
    built!(chain::ScriptState { incarnation: u32, lanes: _ });
}

pub fn of_ring() {
    has_types::<Ring, ring::Msg, ring::Timer, ring::RingState<RingStore>, RingStore>();
    closed!(ring::Msg {
        Opened(ring::msg::Opened),
        Invoke(ring::msg::Invoke),
        Return(ring::msg::Return),
        Read(ring::msg::Read),
        Vote(ring::msg::Vote),
        Prepare(ring::msg::Prepare),
        Promise(ring::msg::Promise),
        Accept(ring::msg::Accept),
        Accepted(ring::msg::Accepted),
        Refuse(ring::msg::Refuse),
        Sweep(ring::msg::Sweep),
        Held(ring::msg::Held),
        Fetch(ring::msg::Fetch),
        Rows(ring::msg::Rows),
        Scan(ring::msg::Scan),
        Scanned(ring::msg::Scanned),
        Belong(ring::msg::Belong),
        Views(coordinator::MsgOf<ring::View>),
        Members(membership::Msg),
        Compare(ring::msg::Compare),
        Compared(ring::msg::Compared),
        Want(ring::msg::Want),
        Copies(ring::msg::Copies),
        Behind(ring::msg::Behind),
        Outbid(ring::msg::Outbid),
    });
    closed!(ring::Timer {
        Resend(u32),
        Backoff(u32),
        Deadline(u32),
        Sweep,
        Fetch,
        Follow,
        Views(coordinator::Timer),
        Members(membership::Timer),
        Decide(u8),
        Repair,
        Forget,
    });
    closed!(ring::Key {
        View,
        Floors,
        Started,
        Wanted,
        Views(coordinator::Key),
        Transfer(u64),
        Tombstone(u64, kv::Key),
        Register(u64, kv::Key),
        Members(membership::Key),
    });
    closed!(ring::Row {
        View(ring::View),
        Floors(ring::Floors),
        Incarnation(u32),
        Wanted(bool),
        Views(coordinator::Row<ring::View>),
        Transfer(ring::Transfer),
        Tombstone,
        Register(ring::Register),
        Members(membership::Row),
    });
    closed!(Ring {
        Node(ring::Node<RingStore>),
        Gateway(ring::Gateway<RingStore>),
        Coordinator(Coordinator<ring::View, Nested<RingStore>>),
        Member(membership::Member<Nested<RingStore>>),
        Oracle(ring::Oracle<Intact>),
        Script(ring::Script),
    });
    closed!(ring::RingState<RingStore> {
        Stopped,
        Node(ring::NodeState<RingStore>),
        Gateway(ring::GatewayState<RingStore>),
        Coordinator(CoordinatorState<ring::View, ring::Report, Nested<RingStore>>),
        Member(membership::MemberState<Nested<RingStore>>),
        Oracle(ring::OracleState),
        Script(ring::ScriptState),
    });
}

pub fn of_ring_states() {
    built!(ring::NodeState<RingStore> {
        store: RingStore,
        view: ring::View,
        floors: ring::Floors,
        transfers: BTreeMap<u64, ring::Transfer>,
        sweeping: BTreeMap<kv::Key, (ring::Ballot, BTreeSet<Id>)>,
        unswept: Option<ring::Key>,
        walk: ring::RepairCursor,
    });
    built!(ring::GatewayState<RingStore> {
        store: RingStore,
        incarnation: u32,
        view: ring::View,
        n: u64,
        lanes: BTreeMap<u32, ring::RequestSlot>,
        kept: BTreeMap<kv::Key, ring::PiggybackedPrepare>,
    });
    built!(ring::OracleState {
        view: ring::View,
        planned: usize,
        reported: BTreeSet<Id>,
    });
    built!(ring::ScriptState {
        incarnation: u32,
        invoked: usize,
        seq: u64,
        waiting: bool,
        answers: BTreeMap<Id, ring::listing::Page>,
        found: Option<(u64, Vec<(kv::Key, bool)>)>,
    });
}

pub fn of_both() {
    closed!(coordinator::Timer {
        Suspect(Id),
        Expire(Id),
        Drive,
        GiveUp,
    });
    closed!(kv::Op {
        Get,
        Put(kv::Value),
        Create(kv::Value),
        Update(kv::Value),
        Delete,
        CompareAndSwap { expected: kv::Value, new: kv::Value },
        Increment(i64),
    });
    closed!(kv::Outcome {
        Value(kv::Value),
        Done,
        Number(i64),
        Refused(kv::Refusal),
        Unknown,
    });
    built!(CoordinatorState<ring::View, ring::Report, ()> {
        store: (),
        decided: ring::View,
        promised: Option<coordinator::Ballot>,
        accepted: Option<(coordinator::Ballot, ring::View)>,
        proposal: Option<coordinator::Proposal<ring::View>>,
        suspects: BTreeSet<Id>,
        reports: BTreeMap<Id, ring::Report>,
        failed: BTreeMap<Id, (u32, u32)>,
        unheard: BTreeMap<Id, (Id, u32)>,
        said: BTreeMap<Id, coordinator::msg::Unheard>,
        heard: BTreeMap<Id, (u32, u64)>,
        leases: BTreeMap<Id, bool>,
        withheld: BTreeSet<ring::View>,
        doubt: coordinator::SuspicionBackoff,
        unserved: bool,
    });
    built!(membership::MemberState<()> {
        store: (),
        table: membership::Table,
        start: u64,
        round: u64,
        turn: membership::ProbeCursor,
        probe: Option<membership::Probe>,
        suspicions: BTreeMap<Id, membership::Suspicion>,
        rumours: BTreeMap<Id, u32>,
        exchange: membership::Exchange,
    });
}
