//! Seeded fuzzing of the matcher and the codecs.

use crate::testing::Store;
use mlua::{Lua, LuaString};

/// A sequence of pseudo-random numbers that its seed determines.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 += 1;
        xxhash_rust::xxh3::xxh3_64(&self.0.to_le_bytes()) as usize % bound
    }

    /// Up to `most` of the pieces, which `|` separates.
    fn text(&mut self, pieces: &[u8], most: usize) -> Vec<u8> {
        let pieces: Vec<_> = pieces.split(|byte| *byte == b'|').collect();
        (0..self.below(most + 1)).flat_map(|_| pieces[self.below(pieces.len())]).copied().collect()
    }
}

fn run(script: &str, args: &[Vec<u8>]) -> String {
    let words = [b"EVAL", script.as_bytes(), b"0"].into_iter();
    Store::newest().run_words(&words.chain(args.iter().map(Vec::as_slice)).collect::<Vec<_>>())
}

const MATCH: &str = r"
    local s, p, r, from = ARGV[1], ARGV[2], ARGV[3], tonumber(ARGV[4])
    local out = {}
    local function note(...)
      for i = 1, select('#', ...) do out[#out + 1] = tostring((select(i, ...))) end
      out[#out + 1] = ';'
    end
    note(pcall(string.find, s, p, from))
    note(pcall(string.find, s, p, from, true))
    note(pcall(string.match, s, p, from))
    note(pcall(string.gsub, s, p, r))
    note(pcall(string.gsub, s, p, {a = 1, b = false, [2] = 'two', c = {}}, from))
    note(pcall(string.gsub, s, p, note))
    local matches = string.gmatch(s, p)
    note(pcall(function() for i = 1, 4 do note(matches()) end end) and 1)
    note(s:sub(from, #p - 3), s:byte(from, #r))
    return table.concat(out, ' ')";

#[test]
fn the_matcher_agrees_with_that_of_lua() {
    let lua = Lua::new();
    let original = lua.load(MATCH).into_function().expect("it compiles");
    let items =
        b"a|a|b|c|.|.|%a|%d|%S|%w|%z|%p|[ab]|[^a]|[a-c]|[%d_]|[]]|*|*|+|-|?|(|)|(.)|(a*)|()\
                  |^|$|%1|%2|%b()|%b|%f[%w]|%f|%|[|]|[^|%]|\0";
    let (mut random, mut found) = (Random(0), 0);
    for _ in 0..3000 {
        let args = [
            random.text(b"a|a|a|b|b|c|1| |(|)|]|-|%|\0|\x0b|\xff", 8),
            random.text(items, 5),
            random.text(b"x|%0|%1|%2|%%|%", 3),
            (random.below(14) as i32 - 5).to_string().into(),
        ];
        let strings = args.iter().map(|arg| lua.create_string(arg).expect("a string"));
        let list = lua.create_sequence_from(strings).expect("a table");
        lua.globals().set("ARGV", list).expect("a global");
        let expected = original.call::<LuaString>(()).expect("it runs").as_bytes();
        found += usize::from(expected[5].is_ascii_digit());
        let shown = args.join(&b'|').escape_ascii().to_string();
        assert_eq!(run(MATCH, &args), format!("\"{}\"", expected.escape_ascii()), "{shown}");
    }
    assert!(found > 300, "only {found} patterns matched");
}

/// `same(a, b)`, and `draw(depth)` for a value that both JSON and MessagePack keep.
const VALUES: &str = r"
    local function same(a, b)
      if type(a) ~= 'table' or type(b) ~= 'table' then return a == b end
      for key, value in pairs(a) do if not same(value, b[key]) then return false end end
      for key in pairs(b) do if a[key] == nil then return false end end
      return true
    end
    local function text()
      local bytes = {}
      for i = 1, math.random(0, 40) do bytes[i] = math.random(0, 255) end
      return string.char(unpack(bytes))
    end
    local function draw(depth)
      local kind = math.random(depth > 0 and 6 or 4)
      if kind == 1 then return math.random(2) == 1 end
      if kind == 2 then
        return (math.random(2) * 2 - 3) * 2^math.random(0, 40) + math.random(-1, 1)
      end
      if kind == 3 then return tonumber(math.random(-1e9, 1e9) .. 'e' .. math.random(-30, 30)) end
      if kind == 4 then return text() end
      local list = {}
      for i = 1, math.random(0, 4 + 14 * (depth % 2)) do
        list[kind == 5 and i or text()] = draw(depth - 1)
      end
      return list
    end";

#[test]
fn codecs_read_what_they_wrote_and_survive_damage() {
    let script = format!(
        r"{VALUES}
        math.randomseed(ARGV[1])
        local value, refused = draw(2), 0
        local json, pack = {{cjson.encode, cjson.decode}}, {{cmsgpack.pack, cmsgpack.unpack}}
        for _, codec in ipairs({{json, pack}}) do
          local bytes = codec[1](value)
          assert(same(value, codec[2](bytes)), bytes)
          for _ = 1, 5 do
            local at = math.random(#bytes)
            local rest = math.random(2) == 1 and bytes:sub(at + 1) or ''
            local ok, why = pcall(codec[2], bytes:sub(1, at - 1) .. text():sub(1, 2) .. rest)
            if not ok then assert(type(why) == 'string') refused = refused + 1 end
          end
        end
        return refused"
    );
    let refused = (0..400).map(|seed| {
        let reply = run(&script, &[seed.to_string().into()]);
        reply.parse::<usize>().unwrap_or_else(|_| panic!("seed {seed}: {reply}"))
    });
    assert!(refused.sum::<usize>() > 1000);
}

#[test]
fn structures_of_any_format_are_read_back_or_refused() {
    let script = "local format = ARGV[1]
        pcall(struct.unpack, format, ARGV[2], #ARGV[2] % 3) pcall(struct.size, format)
        local ok, bytes = pcall(struct.pack, format, 11, 11, 11, 11, 11, 11)
        if not ok or format:find('[ciI]0') then return 0 end
        local values = {struct.unpack(format, bytes)}
        assert(table.remove(values) == #bytes + 1)
        for _, value in ipairs(values) do assert(value == 11 or value == '1' or value == '11') end
        return 1";
    let options = b"b|B|h|H|l|L|T|i|I3|i9|I32|i33|i0|f|d|x|s|c|c0|c2|<|>|!|!4|!3| |y";
    let (mut random, mut packed) = (Random(0), 0);
    for _ in 0..2000 {
        let args = [random.text(options, 6), random.text(b"\0|\x01|\x02|\x7f|\xff", 40)];
        let reply = run(script, &args);
        packed += reply
            .parse::<usize>()
            .unwrap_or_else(|_| panic!("{}: {reply}", args[0].escape_ascii()));
    }
    assert!(packed > 500, "only {packed} formats were valid");
}
