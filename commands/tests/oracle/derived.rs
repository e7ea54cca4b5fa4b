//! Steps for the commands that are built on other types: HyperLogLogs, geospatial indexes, `SORT`,
//! `DUMP` and functions. They have keys of their own, whose values suit them.

use crate::draw::{Draw, Words, line, word};
use crate::value::Value;
use crate::{Outcome, Sequence};
use chainring_commands::{Spec, lookup};

/// Says whether a command is drawn here, and not from its syntax line.
pub fn is_derived(spec: &Spec) -> bool {
    matches!(spec.group(), "hyperloglog" | "geo")
        || matches!(spec.name(), "sort" | "sort_ro" | "dump" | "restore")
}

/// A word in upper case stands for itself. No two members get one position or weight, since the
/// order of equal ones is not defined.
const HYPERLOGLOG: &[&str] = &[
    "PFADD P1|P2|P3|N1 [value ...] [many]",
    "PFCOUNT P1|P2|P3 [P1|P2|P3|W1 ...]",
    "PFMERGE P1|P2|P3 [P1|P2|P3|N1 ...]",
    "GETRANGE P1|P2|P3 5 15",
    "<DEL P1|DEL P3|EXPIRE P2 seconds>",
];
const GEO: &[&str] = &[
    "GEOADD G1|G1|G2|N1 [NX|XX] [CH] east north town [east north town ...]",
    "GEOADD G1 east north town east north town [181 0 A]",
    "GEODIST G1|G2|G3 town town [unit]",
    "GEOHASH|GEOPOS G1|G2|N1 [town ...]",
    "GEOSEARCH G1|G1|G2|G3 <FROMMEMBER town|FROMLONLAT east north> <BYRADIUS far unit|BYBOX far \
     far unit> [ASC|DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]",
    "GEOSEARCH G1 [FROMMEMBER town] [FROMLONLAT 1 1] [BYRADIUS 1 M] [BYBOX 1 1 M] [ANY] ASC ASC",
    "GEOSEARCHSTORE G3 G1|G2 FROMLONLAT east north BYRADIUS far unit [COUNT count] [DESC|WITHHASH]",
    "GEOSEARCHSTORE G4 G1 FROMMEMBER town BYBOX far far unit STOREDIST",
    "GEORADIUS|GEORADIUS_RO G1|G2 east north far unit [WITHDIST] [COUNT count] [STORE G3]",
    "GEORADIUSBYMEMBER|GEORADIUSBYMEMBER_RO G1|G2 town far unit [DESC] [STOREDIST G4]",
];
const SORT: &[&str] = &[
    // Redis refuses to sort a set with a subnormal score, since reading that sets `errno`.
    "<RPUSH N1|SADD N2|ZADD N3 north|ZADD N3 0> 1|2|3|10|-1.5|''",
    "<RPUSH N4 value|SET W2 north|MSET W1 north W3 east|HSET H2 F north|HSET H10 F east>",
    "SORT|SORT_RO N1|N2|N3|N4|W1 [ALPHA|BY W*|BY H*->F] [LIMIT start count] \
     [GET #|GET W*|GET H*->F|GET H*->|GET W1 ...] [ASC|DESC] [STORE N5]",
    "SORT N1|N3|N5 BY NOSORT [LIMIT start count] [DESC]",
    "SORT N2 BY NOSORT [DESC] STORE N5",
];
const FUNCTIONS: &[&str] = &[
    "FUNCTION LOAD [REPLACE] library",
    "FCALL|FCALL_RO RUN|RUN|READ|OTHER <0|1 N1> <INCR C|GET C|LRANGE N1 0 -1|TYPE P1>",
    "FUNCTION <DELETE ONE|DELETE TWO|STATS|KILL|LIST LIBRARYNAME T* [WITHCODE]|FLUSH [ASYNC]>",
];
const LIBRARIES: [&str; 6] = [
    "#!lua name=ONE\nlocal function run(keys, args) return {#keys, redis.pcall(unpack(args))} end \
     redis.register_function('run', run) \
     redis.register_function{function_name='read', callback=run, flags={'no-writes'}}",
    "#!LUA name=TWO\nredis.register_function{function_name='other', description='d', \
     callback=function(keys) return keys end, flags={'no-cluster', 'allow-oom', 'no-writes'}}",
    "#!lua name=TWO\nredis.register_function('run', function() return 2 end)",
    "#!lua name=TWO\nreturn",
    "#!js name=TWO\n",
    "#!lua\n",
];

/// Draws the word for one of this module's placeholders.
pub fn placeholder(draw: &mut Draw, name: &str) -> Option<String> {
    // Most positions are near a corner or the middle of the map.
    let mut degrees = |edge: f64| {
        let off = [edge * 2.0, 1.0, 1.0, 0.1][draw.below(4)] * draw.below(1 << 30) as f64 / 1.1e9;
        [edge - off, off - edge, off / 2.0, -off / 2.0][draw.below(4)].to_string()
    };
    Some(match name {
        "east" => degrees(180.0),
        "north" => degrees(85.0),
        "town" => format!("t{}", draw.below(20)),
        "far" => format!("{}e{}", draw.below(20) as i32 - 1, draw.below(5)),
        "unit" => ["m", "km", "KM", "km", "mi", "mi", "ft", "yd"][draw.below(8)].into(),
        "library" => LIBRARIES[draw.below(9) % LIBRARIES.len()].into(),
        "many" => "many".into(),
        _ => return None,
    })
}

impl Sequence<'_> {
    pub fn derived_step(&mut self, seed: u64) -> Outcome {
        let lines = [HYPERLOGLOG, GEO, SORT, GEO, FUNCTIONS][(seed % 5) as usize];
        if self.draw.one_in(8) {
            return self.exchange_payloads();
        }
        let (syntax, mut words) = (lines[self.draw.below(lines.len())], Words::new());
        // The arrow of a pattern is no bracket.
        self.draw.sequence(&syntax.replace("->", "→"), &mut words);
        for it in words.iter_mut().filter(|it| it.starts_with(b"H*")) {
            *it = word(&String::from_utf8_lossy(it).replace('→', "->"));
        }
        if words.pop_if(|last| last == b"many").is_some() {
            let (first, count) = (self.draw.below(5000), 1 << self.draw.below(13));
            words.extend((first..first + count).map(|it| word(&format!("visitor {it}"))));
        }
        if words[0].starts_with(b"SORT") {
            // Redis's `SORT` fails if an earlier command left ERANGE in `errno`. This clears it.
            assert!(self.redis.ask(&["INCRBYFLOAT", "absent", "no number"]).is_error());
        }
        match lookup(&words[0]).map(Spec::name) {
            Some("function") if !self.ours.level.has_auxiliary_rows() => Ok(()),
            name => self.command((name.expect("a command"), words)),
        }
    }

    /// Has each side restore the other's `DUMP` of a key.
    fn exchange_payloads(&mut self) -> Outcome {
        self.transaction(Vec::new())?;
        let key = self.draw.key();
        let ask = [word("DUMP"), key.clone()];
        let (ours, theirs) = match (self.ours.ask(&ask), self.redis.ask(&ask)) {
            (Value::Leaf(b'$', ours), Value::Leaf(b'$', theirs)) => (ours, theirs),
            (ours, theirs) => return self.compare("dump", ours, theirs),
        };
        let mut words = vec![word("RESTORE"), key];
        let syntax = "<0 X|milliseconds X|unix X ABSTTL> <REPLACE|REPLACE|IDLETIME count> [FREQ 1]";
        self.draw.sequence(syntax, &mut words);
        self.note(&words);
        let with = |payload| [&words[..3], &[payload], &words[4..]].concat();
        let (ours, theirs) = (self.ours.ask(&with(theirs)), self.redis.ask(&with(ours)));
        self.succeeded.insert("dump");
        self.compare("restore", ours, theirs)?;
        if !self.ours.level.has_auxiliary_rows() {
            return Ok(());
        }
        let ask = line("FUNCTION DUMP");
        let with = |dump: Value| [line("FUNCTION RESTORE"), dump.leaves(), line("FLUSH")].concat();
        let (ours, theirs) = (with(self.ours.ask(&ask)), with(self.redis.ask(&ask)));
        let (ours, theirs) = (self.ours.ask(&theirs), self.redis.ask(&ours));
        self.compare("function", ours, theirs)
    }
}
