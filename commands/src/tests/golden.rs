//! Pins the bytes of runs, of their answers, and of the messages in a log entry.

use crate::answer;
use crate::codec::{Reader, to_bincode};
use crate::golden::{Lines, variants};
use crate::limits::Limits;
use crate::move_state::step::{self, Report, Step};
use crate::move_state::{Mode, Orders, Outcome, Ownership, Plan, Position, Progress, Role, Route};
use crate::move_state::{NotesEnd, Split, Status};
use crate::run::{Item, Run};
use crate::shard_map::{Base, Hashing, Selection, ShardMap};
use crate::tracking::{Change, Tag};
use crate::{
    Answer, Answers, Blocked, Header, MemoryRows, Message, MessageKind, Page, Placement, Rights,
    RunWriter, Version, execute, read,
};
use std::time::Duration;

const LIMITS: Limits = Limits {
    value_bytes: 1 << 20,
    command_bytes: 2 << 20,
    work: 70_000,
    script_time: Duration::from_secs(10),
    script_bytes: 32 << 20,
    time: Duration::from_secs(20),
    memory: None,
};

const TAG: Tag = Tag { tracker: 300, reply: Some(5), no_loop: true };

const BASE: Base = Base { chains: 3, hashing: Hashing::Slot };

/// The words of all sample commands.
const WORDS: [&[u8]; 2] = [b"GET", b"key"];

#[test]
fn bytes_are_what_they_were() {
    let mut lines = Lines::default();
    for (level, limits) in [(1, None), (2, Some(LIMITS))] {
        let header = Header { limits, ..Header::default() };
        headers(&mut lines, level, &header);
        exchange(&mut lines, level, &header);
    }
    items(&mut lines);
    answers(&mut lines);
    messages(&mut lines);
    moves(&mut lines);
    lines.assert_pinned("runs");
}

/// Changes one field at a time, so that no two flags can change places unnoticed.
fn headers(lines: &mut Lines, level: u32, plain: &Header<'static>) {
    let mut add = |name: &str, change: fn(&mut Header)| {
        let mut header = plain.clone();
        change(&mut header);
        let bytes = RunWriter::new(&header).into_bytes();
        assert_eq!(Run::decode(&bytes).unwrap().header, header);
        lines.add(&format!("level-{level}::Header::{name}"), &bytes);
    };
    add("default", |_| ());
    add("now", |it| it.now = Some(70_000));
    add("resp3", |it| it.resp3 = true);
    add("hides_due", |it| it.hides_due = true);
    add("full", |it| it.full = Some("why"));
    add("over_memory", |it| it.over_memory = true);
    add("seed", |it| it.seed = 300);
    add("home", |it| it.home = Some((Placement { chains: 3, hash_tags: true }, 2)));
    add("route", |it| it.route = Some(Route { number: 300, chain: 2, base: BASE }));
    add("may_read", |it| it.rights.may_read = false);
    add("may_write", |it| it.rights.may_write = false);
    add("is_admin", |it| it.rights.is_admin = false);
    add("patterns", |it| it.rights.patterns = Some(vec![b"key:*"]));
    add("rights", |it| {
        it.rights = Rights {
            user: "app",
            may_read: true,
            may_write: false,
            is_admin: false,
            patterns: Some(vec![b"key:*"]),
            channels: Some(vec![b"news:*"]),
        }
    });
    if level >= 2 {
        add("is_brief", |it| it.is_brief = true);
    }
}

/// Adds a whole run, with the answers and messages that its execution produces.
fn exchange(lines: &mut Lines, level: u32, header: &Header) {
    let (mut run, mut rows) = (RunWriter::new(header), MemoryRows::default());
    run.command(0, WORDS, false, 0);
    if level >= 2 {
        run.tag(TAG);
    }
    run.command(0, ["MSET", "key", "1", "other", "2"], false, 0);
    run.command(0, ["PUBLISH", "news", "text"], false, 3);
    run.signal(b"signal");
    run.command(0, ["BLPOP", "list", "1"], true, 0);
    let mut add = |name: &str, bytes: &[u8]| lines.add(&format!("level-{level}::{name}"), bytes);
    add("run", run.as_bytes());
    add("answers(read)", &read(run.as_bytes(), &rows, 1 << 20));
    let done = execute(&[run.as_bytes()], &[], 300, &rows);
    add("answers(write)", &done.replies[0]);
    done.messages.iter().for_each(|message| add("message", message));

    rows.apply(300, &done.writes);
    let mut run = RunWriter::new(header);
    run.watch(0, ["key", "absent"]);
    run.list(0, None, 1, None);
    add("answers(listing)", &read(run.as_bytes(), &rows, 1 << 20));
}

fn items(lines: &mut Lines) {
    let command = |may_block| Item::Command { db: 3, words: 0..2, may_block, receivers: 300 };
    variants! { lines.add(item), Item<'static> as "Item",
        Command: command(true);
        Literal: Of::Literal(b"+OK\r\n");
        Watch: Of::Watch { db: 3, keys: vec![b"key"] };
        Exec: Of::Exec {
            db: 3,
            watched: vec![(4, b"key", Version(300))],
            steps: vec![command(false), Of::Literal(b"+OK\r\n")],
        };
        Sweep: Of::Sweep;
        Flush: Of::Flush { db: Some(3), after: Some(b"key") }, Of::Flush { db: None, after: None };
        List: Of::List { db: 3, after: Some(b"key"), count: 300, kind: Some(b"hash") };
        Notifications: Of::Notifications(Some(b"KEA")), Of::Notifications(None);
        Keyspace: Of::Keyspace;
        Signal: Of::Signal(b"signal");
        Index: Of::Index;
        Step: Of::Step(Step::Erase.into());
        Shared: Of::Shared(b"request");
    }
    let mut run = RunWriter::without_header();
    run.script(b"script");
    assert_eq!(decode(&run).scripts, [b"script"]);
    lines.add("script", run.as_bytes());
    for tag in [TAG, Tag { reply: None, ..TAG }] {
        let mut run = RunWriter::without_header();
        run.tag(tag);
        assert_eq!(decode(&run).tags, [(0, tag)]);
        lines.add("Tag", run.as_bytes());
    }
}

fn decode(items: &RunWriter) -> Run<'_> {
    Run::decode_items(Header::default(), &mut Reader(items.as_bytes())).unwrap()
}

/// Encodes an item, and checks that it decodes to the same.
fn item(sample: &Item) -> Vec<u8> {
    let mut run = RunWriter::without_header();
    write(&mut run, sample);
    assert_eq!(format!("{:?}", decode(&run).items), format!("[{sample:?}]"));
    run.into_bytes()
}

fn write(run: &mut RunWriter, item: &Item) {
    match *item {
        Item::Command { db, may_block, receivers, .. } => {
            run.command(db, WORDS, may_block, receivers);
        }
        Item::Literal(reply) => run.literal(reply),
        Item::Watch { db, ref keys } => run.watch(db, keys),
        Item::Exec { db, ref watched, ref steps } => {
            run.exec(db, watched.iter().copied(), steps.len());
            steps.iter().for_each(|step| write(run, step));
        }
        Item::Sweep => run.sweep(),
        Item::Flush { db, after } => run.flush(db, after),
        Item::List { db, after, count, kind } => run.list(db, after, count, kind),
        Item::Notifications(flags) => run.notifications(flags),
        Item::Keyspace => run.keyspace(),
        Item::Signal(content) => run.signal(content),
        Item::Index => run.index(),
        Item::Step(ref step) => run.step(step),
        Item::Shared(request) => run.shared(request),
    }
}

fn answers(lines: &mut Lines) {
    let blocked =
        |words| Blocked { timeout_ms: 300, on_timeout: b"*-1\r\n", keys: vec![b"key"], words };
    variants! { lines.add(answer), Answer<'static> as "Answer",
        Reply: Of::Reply(b"+OK\r\n");
        Watched: Of::Watched(vec![Version(5), Version(300)]);
        Page: Of::Page(Page { names: vec![b"key"], next: Some(b"next") }),
            Of::Page(Page { names: vec![], next: None });
        NeedsWrite: Of::NeedsWrite;
        Blocked: Of::Blocked(blocked(None)), Of::Blocked(blocked(Some(WORDS.into())));
        TooLarge: Of::TooLarge;
        Moved: Of::Moved(b"map");
        Report: Of::Report(b"report");
    }
}

/// Encodes an answer, and checks that it decodes to the same.
fn answer(sample: &Answer) -> Vec<u8> {
    let owned = |list: &[&[u8]]| Vec::from_iter(list.iter().map(|it| it.to_vec()));
    let mut out = Vec::new();
    match sample {
        Answer::Reply(reply) => answer::put_reply(&mut out, |out| out.extend(*reply)),
        Answer::Watched(versions) => answer::put_watched(&mut out, versions),
        Answer::Page(Page { names, next }) => answer::put_page(&mut out, &owned(names), *next),
        Answer::NeedsWrite => answer::put_needs_write(&mut out),
        Answer::Blocked(Blocked { timeout_ms, on_timeout, keys, words }) => {
            let words = owned(words.as_deref().unwrap_or_default());
            answer::put_blocked(&mut out, *timeout_ms, on_timeout, &owned(keys), &words);
        }
        Answer::TooLarge => answer::put_too_large(&mut out),
        Answer::Moved(map) => answer::put_moved(&mut out, map),
        Answer::Report(report) => answer::put_report(&mut out, report),
    }
    assert!(Answers::new(&out).eq([sample.clone()]), "{sample:?}");
    out
}

fn messages(lines: &mut Lines) {
    let message = |&kind: &MessageKind| {
        let sample = Message { kind, channel: b"news", payload: b"text" };
        assert_eq!(Message::decode(&sample.encode()), Some(sample));
        sample.encode()
    };
    variants! { lines.add(message), MessageKind as "Message",
        Plain: Of::Plain;
        Sharded: Of::Sharded;
    }
    let change = |sample: &Change| {
        let mut out = Vec::new();
        sample.encode(&mut out);
        assert!(Change::decode(&out).iter().eq([sample]), "{sample:?}");
        out
    };
    let key = || b"key"[..].into();
    variants! { lines.add(change), Change as "tracking::Change",
        Read: Of::Read { tracker: 300, reply: 5, key: Some(key()) };
        Key: Of::Key { key: key(), writer: 300 };
        Start: Of::Start(key());
        All: Of::All;
    }
}

/// Adds the steps of a move, and the rows that it stores.
fn moves(lines: &mut Lines) {
    let keys = Selection { db: Some(3), prefix: b"key".into(), slots: (5, 300) };
    let after = ShardMap::new(BASE).after_move(7, &keys, 0, 1).unwrap();
    let (map, mode) = (after.clone(), Mode::Move);
    let plan = Plan { follows: 5, source: 0, target: 1, keys, after, mode, watch_ms: 300 };
    let seen = NotesEnd { next: 9, hash: 300 };
    let at = Position { note: 8, item: 2, row: Some(b"p1".into()), seen };
    let (from, to, records) = (at.clone(), Position::default(), b"records".to_vec());
    let page =
        step::Page { number: 7, from, to, is_last: true, is_sealed: false, time: Some(5), records };
    let encode = |step: &Step| item(&Item::Step(step.clone().into()));
    variants! { lines.add(encode), Step as "Step",
        Status: Of::Status;
        Order: Of::Order(5, plan.clone());
        EndOrder: Of::EndOrder(7);
        Begin: Of::Begin(plan.clone());
        Advance: Of::Advance(7, at.clone());
        Read: Of::Read(7, at.clone());
        Seal: Of::Seal(7, at.clone());
        Cancel: Of::Cancel(7, Outcome::Cancelled);
        Finish: Of::Finish(7, [[2, 1]; 16].into());
        Reclaim: Of::Reclaim(7);
        Open: Of::Open(plan.clone());
        Apply: Of::Apply(page.clone());
        Discard: Of::Discard(7, Some(at.clone()));
        Erase: Of::Erase;
        Adopt: Of::Adopt(map.clone());
        Close: Of::Close;
    }
    variants! { lines.add(to_bincode), Role as "Role",
        Idle: Of::Idle;
        Sending: Of::Sending(plan.clone());
        Sealed: Of::Sealed(plan.clone(), map.clone());
        Receiving: Of::Receiving(plan.clone());
        Erasing: Of::Erasing(Some(plan.keys.clone()));
        Closed: Of::Closed;
    }
    variants! { lines.add(to_bincode), Outcome as "Outcome",
        Moved: Of::Moved;
        Checked: Of::Checked;
        Cancelled: Of::Cancelled;
        Split: Of::Split;
        Backlog: Of::Backlog;
        NoSpace: Of::NoSpace;
        Refused: Of::Refused;
    }
    lines.add("Mode", &to_bincode(&[Mode::Check, Mode::Move, Mode::Force]));
    lines.add("Hashing", &to_bincode(&[Hashing::Key, Hashing::Tag, Hashing::Slot]));
    let split = Split { command: "RENAME".into(), stays: "b".into(), moves: "a".into() };
    let progress = Progress {
        began: Some(1),
        walk: crate::move_state::Walk { db: 2, after: Some(b"key".into()) },
        found: 3,
        first_note: 4,
        end: seen,
        note_bytes: 5,
        position: at,
        copied_bytes: 6,
        foreign: [[8, 7]; 16],
        splits: 9,
        examples: vec![split],
        outcome: Some(Outcome::Split),
    };
    let ownership = Ownership { chain: 1, map, last: 7, role: Role::Idle };
    let orders = Orders { last: 7, open: Some(plan) };
    let status =
        Status { ownership, progress, orders, keys: 300, is_importing: true, is_full: false };
    let report = Report { status, page: Some(page) };
    assert_eq!(Report::decode(&report.encode()).as_ref(), Some(&report));
    lines.add("Report", &report.encode());
}
