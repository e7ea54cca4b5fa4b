//! Compiles and runs scripts.
//!
//! A new Lua state takes far longer to make than a small script takes to run, so each thread keeps
//! one, with the scripts that it has compiled. But the memory that a script needs there depends on
//! earlier scripts: Lua shares equal strings, and keeps its stacks at the size that they had.
//!
//! So a script first runs in the thread's state with a small budget. If that suffices, the full
//! budget would have sufficed in a new state. If not, the script runs again in a new state, whose
//! verdict depends on nothing else. The second attempt gets the recorded replies to the commands
//! that the first one called, so that no command runs twice.
//!
//! Lua's collector is always stopped, and garbage is collected only by explicit calls: between
//! scripts, and by the meter. Neither happens while a chunk is compiled, when a collection could
//! free the chunk's name (CVE-2025-49844).

use super::budget::{Budget, HOOK_INTERVAL, SMALL_MEMORY, earned_by_words};
use super::direct::Server;
use super::meter::{Stop, Timer};
use super::native::{Call, Outcome, SCRIPT, State};
use super::sandbox::Sandbox;
use super::session::{Journal, Registered};
use super::{Arguments, convert, source};
use crate::interrupts::Interrupt;
use crate::limits::Limits;
use crate::reply::Reply;
use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, LuaOptions, MultiValue, RegistryKey, StdLib, Value};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The least garbage that [`collect_garbage`] collects, and the most that a script leaves behind.
const LEAST_GARBAGE_BYTES: usize = 128 << 10;
const GARBAGE_BYTES: usize = 1 << 20;

/// The thread's state is dropped when it keeps more than this, with the bodies of its scripts.
const CACHE_BYTES: usize = 8 << 20;

// All that a first attempt can take over from earlier scripts fits into the full budget.
const _: () = assert!(CACHE_BYTES + GARBAGE_BYTES + SMALL_MEMORY < Limits::FIXED.script_bytes / 2);

thread_local! {
    static KEPT: Cell<Option<Box<Engine>>> = const { Cell::new(None) };
}

/// What to run of some code.
#[derive(Clone, Copy)]
pub(crate) enum Start<'a> {
    Script,
    /// The reply has the name, the description and the flags of each function that it registers.
    Library,
    /// The library, and then one of its functions.
    Function {
        name: &'a [u8],
        flags: u8,
    },
}

/// A script and its inputs.
pub(super) struct Job<'a> {
    pub sha: [u8; 40],
    pub body: &'a [u8],
    pub start: Start<'a>,
    pub inputs: Arguments<'a>,
    /// For `math.random`.
    pub seed: u64,
    pub budget: Budget,
    /// Whether it gets no second attempt.
    pub is_brief: bool,
}

/// The reply, which may be the script's own error, and the steps that it took.
pub(super) type Verdict = Result<(Reply, usize), Stop>;

pub(super) fn run(job: &Job, timer: &mut Option<Timer>, server: &mut Server) -> Verdict {
    let mut journal = Journal::default();
    let mut engine = KEPT.take().unwrap_or_else(Engine::new);
    let verdict = engine.attempt(job, job.budget.small(), (timer, &mut journal), server);
    if !matches!(verdict, Err(Stop::Panic(_))) {
        KEPT.set(engine.tidied(GARBAGE_BYTES));
    }
    if !matches!(verdict, Err(Stop::Steps | Stop::Memory | Stop::Values)) {
        return verdict;
    }
    if job.is_brief {
        return Err(Stop::Interrupt(Interrupt::NotBrief));
    }
    journal.is_closed = true;
    let verdict = Engine::new().attempt(job, job.budget, (timer, &mut journal), server)?;
    if journal.requests.is_empty() { Ok(verdict) } else { Err(Stop::Diverged) }
}

/// Collects the garbage of this thread's scripts early, while the caller has to wait anyway.
#[doc(hidden)]
pub fn collect_garbage() {
    if let Some(engine) = KEPT.take() {
        let garbage = LEAST_GARBAGE_BYTES.max(engine.live_bytes / 2);
        KEPT.set(engine.tidied(garbage));
    }
}

/// Compiles a script in a state of its own. The error is the text of a reply.
pub(super) fn check(body: &[u8]) -> Result<(), String> {
    compile(&new_state(StdLib::NONE), body).map(drop)
}

fn new_state(libraries: StdLib) -> Lua {
    let lua = Lua::new_with(libraries, LuaOptions::new()).expect("the libraries are safe ones");
    lua.gc_stop();
    lua
}

fn compile(lua: &Lua, body: &[u8]) -> Result<Function, String> {
    let chunk = lua.load(source::code(body)?).set_name(SCRIPT).set_mode(ChunkMode::Text);
    chunk.into_function().map_err(|error| {
        let why = match error {
            mlua::Error::SyntaxError { message, .. } => message,
            other => other.to_string(),
        };
        format!("ERR Error compiling script (new function): {why}")
    })
}

/// A Lua state with its sandbox.
struct Engine {
    sandbox: Sandbox,
    /// Compiled scripts and their bodies. Two bodies can have one SHA-1.
    scripts: BTreeMap<[u8; 40], (RegistryKey, Box<[u8]>)>,
    body_bytes: usize,
    /// The state's memory after the last collection.
    live_bytes: usize,
    state: Rc<State>,
    lua: Lua,
}

impl Engine {
    fn new() -> Box<Engine> {
        let lua = new_state(StdLib::TABLE | StdLib::STRING | StdLib::MATH);
        let state = Rc::new(State::new(&lua).expect("Lua has pcall"));
        let sandbox = Sandbox::new(&lua, &state).expect("the sandbox does not depend on input");
        let live_bytes = lua.used_memory();
        Box::new(Engine {
            sandbox,
            scripts: BTreeMap::new(),
            body_bytes: 0,
            live_bytes,
            state,
            lua,
        })
    }

    /// Collects more than `garbage` bytes of garbage, and drops a state that has grown too large.
    fn tidied(mut self: Box<Self>, garbage: usize) -> Option<Box<Self>> {
        if self.lua.used_memory() > self.live_bytes + garbage {
            super::garbage::collect(&self.lua).ok()?;
            self.live_bytes = self.lua.used_memory();
        }
        (self.live_bytes + self.body_bytes <= CACHE_BYTES).then_some(self)
    }

    fn compiled(&mut self, job: &Job) -> mlua::Result<Result<Function, String>> {
        if let Some((key, _)) = self.scripts.get(&job.sha).filter(|(_, body)| **body == *job.body) {
            return self.lua.registry_value(key).map(Ok);
        }
        let compiled = compile(&self.lua, job.body);
        if let Ok(function) = &compiled {
            function.set_environment(self.sandbox.environment.clone())?;
            self.scripts
                .insert(job.sha, (self.lua.create_registry_value(function)?, job.body.into()));
            self.body_bytes += job.body.len();
        }
        Ok(compiled)
    }

    fn attempt(
        &mut self,
        job: &Job,
        budget: Budget,
        (timer, journal): (&mut Option<Timer>, &mut Journal),
        server: &mut Server,
    ) -> Verdict {
        let function = match self.compiled(job).map_err(|_| Stop::Values)? {
            Ok(function) => function,
            Err(text) => return Ok((Reply::Error(text.into()), job.body.len())),
        };
        let (lua, state) = (&self.lua, &self.state);
        state.meter.start(lua, budget, timer.take());
        state.meter.earn(earned_by_words(job.inputs.0) + earned_by_words(job.inputs.1));
        state.session.borrow_mut().journal = std::mem::take(journal);
        state.random.set(job.seed);
        let call = Call { lua, state, args: MultiValue::new() };
        let reply = state.bridge.lend(server, || self.execute(&call, job, function));
        let reply = reply.map_err(|fail| call.stop_for(fail));
        state.forget_script();
        *journal = state.session.take().journal;
        let stop;
        (stop, *timer) = state.meter.finish();
        match (stop, reply) {
            (None, Ok(reply)) => Ok((reply, state.meter.steps_taken())),
            (stop, _) => Err(stop.unwrap_or(Stop::Values)),
        }
    }

    fn execute(&self, call: &Call, job: &Job, function: Function) -> Outcome<Reply> {
        self.state.meter.check_time()?;
        self.state.count_instructions(&self.lua, HOOK_INTERVAL)?;
        for (name, words) in self.sandbox.inputs.iter().zip([job.inputs.0, job.inputs.1]) {
            let list = call.new_list(words.len())?;
            for (place, word) in (1..).zip(words) {
                call.set_text(&list, place, word)?;
            }
            self.sandbox.globals.raw_set(name, list)?;
        }
        let (name, (is_ok, value)) = match job.start {
            Start::Script => (&job.sha[..], self.protected(function)?),
            Start::Library | Start::Function { .. } => {
                self.state.session.borrow_mut().registered = Some(Vec::new());
                if let (false, error) = self.protected(function)? {
                    return convert::failure(call, &error, b"library");
                }
                let all = self.state.session.borrow_mut().registered.take().unwrap_or_default();
                let Start::Function { name, .. } = job.start else { return Ok(describe(all)) };
                let Some(found) = all.into_iter().find(|it| it.name == name) else {
                    return Ok(Reply::error("ERR the library no longer registers this function"));
                };
                let input = |name| self.sandbox.globals.raw_get::<Value>(name);
                let bound = (found.callback, input("KEYS")?, input("ARGV")?);
                (name, self.protected(self.sandbox.bind.call(bound)?)?)
            }
        };
        if is_ok { convert::to_reply(call, &value) } else { convert::failure(call, &value, name) }
    }

    /// Calls a function within the limit on memory, and catches its error.
    fn protected(&self, function: Function) -> mlua::Result<(bool, Value)> {
        self.lua.set_memory_limit(self.state.meter.memory_limit())?;
        let result = self.sandbox.xpcall.call((function, &self.sandbox.handler));
        self.lua.set_memory_limit(0).and(result)
    }
}

fn describe(functions: Vec<Registered>) -> Reply {
    let fields = |it: Registered| {
        [Reply::bulk(it.name), Reply::bulk_or_nil(it.description), Reply::count(it.flags)]
    };
    Reply::Array(functions.into_iter().flat_map(fields).collect())
}
