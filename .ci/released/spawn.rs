//! Runs both released actors on the runtime, over UDP and LMDB.

use chainring_model::kv::{Op, OpId, Outcome};
use chainring_model::{chain, ring};
use chainring_runtime::driver::{Driver, Router, Routes};
use chainring_runtime::store::{LmdbDisk, LmdbOptions, LmdbStore};
use chainring_runtime::transport::{AddressBook, Endpoint, TransportConfig};
use stateright::actor::Id;
use std::error::Error;
use std::sync::{Arc, mpsc};
use std::time::Duration;

const REPLICA: usize = 0;
const GATEWAY: usize = 1;
const CLIENT: usize = 2;

const PATIENCE: Duration = Duration::from_secs(60);

/// Starts a replica and a gateway at two sockets, and requires that `$invoke` returns 1.
macro_rules! run {
    ($protocol:ident, $actors:expr, $init:expr, $invoke:expr) => {{
        let directory = tempfile::tempdir()?;
        let book = AddressBook::new();
        let (answer, answers) = mpsc::sync_channel(16);
        let mut running = Vec::new();
        for (number, actor) in $actors.into_iter().enumerate() {
            let id = Id::from(number);
            let path = directory.path().join(number.to_string());
            let fill = |store: &mut LmdbStore<$protocol::Key, $protocol::Row>| $init(number, store);
            LmdbDisk::init(&path, 1, "actor", LmdbOptions::default(), fill)?;
            let disk = LmdbDisk::open(&path, 1, "actor", LmdbOptions::default())?;
            let endpoint = Endpoint::bind(([127, 0, 0, 1], 0).into(), TransportConfig::default())?;
            book.insert(id, endpoint.address());
            let driver = Driver::new(id, actor, disk);
            let answer = answer.clone();
            let listener = move |_, _, msg| _ = answer.try_send(msg);
            let routes =
                Arc::new(Routes::new().inbox(id, driver.inbox()).listener(CLIENT.into(), listener));
            let transport = endpoint.start(book.clone(), Arc::clone(&routes))?;
            running.push((driver.spawn(Router::new(routes, transport.post()))?, transport));
        }
        let $protocol::Msg::Opened(opened) = answers.recv_timeout(PATIENCE)? else {
            return Err("the gateway has not announced its start".into());
        };
        let id = OpId { gateway: GATEWAY.into(), incarnation: opened.incarnation, lane: 0, seq: 1 };
        assert!(running[GATEWAY].0.inbox().try_deliver(CLIENT.into(), $invoke(id)));
        let $protocol::Msg::Return(returned) = answers.recv_timeout(PATIENCE)? else {
            return Err("the gateway has not returned the operation".into());
        };
        assert_eq!((returned.id, returned.outcome), (id, Outcome::Number(1)));
        for (actor, _transport) in running {
            actor.stop();
            actor.join()?;
        }
        Ok(())
    }};
}

pub fn chain() -> Result<(), Box<dyn Error>> {
    let view = chain::View::new(1, vec![REPLICA.into()]);
    let timeouts = chain::Timeouts { deadline: None, ..chain::Timeouts::default() };
    let gateway = chain::Gateway::new(CLIENT.into(), None, view.clone(), timeouts.clone());
    let actors = [
        chain::ChainActor::Replica(chain::Replica::new(timeouts)),
        chain::ChainActor::Gateway(gateway),
    ];
    let init = |number, store: &mut _| match number {
        REPLICA => chain::Replica::init(store, view.clone()),
        _ => chain::Gateway::init(store),
    };
    let invoke = |id| {
        let reads = chain::Reads::Tail;
        chain::Msg::Invoke(chain::msg::Invoke { id, key: "x".into(), op: Op::Increment(1), reads })
    };
    run!(chain, actors, init, invoke)
}

pub fn ring() -> Result<(), Box<dyn Error>> {
    let view = ring::View::stable(1, ring::Ring::of([REPLICA.into()]));
    let timeouts = ring::Timeouts { deadline: None, ..ring::Timeouts::default() };
    let gateway = ring::Gateway::new(vec![CLIENT.into()], ring::RECENT, timeouts.clone());
    let actors = [
        ring::RingActor::Node(ring::Node::new(ring::RECENT, timeouts)),
        ring::RingActor::Gateway(gateway),
    ];
    let init = |number, store: &mut _| match number {
        REPLICA => ring::Node::init(store, view.clone()),
        _ => ring::Gateway::init(store, view.clone()),
    };
    let invoke =
        |id| ring::Msg::Invoke(ring::msg::Invoke { id, key: "x".into(), op: Op::Increment(1) });
    run!(ring, actors, init, invoke)
}
