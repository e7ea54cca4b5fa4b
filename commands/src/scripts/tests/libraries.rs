//! Known results of the libraries. Redis 7.2 gives the same.

use super::{check, check_errors};

#[test]
fn json_is_written_and_read() {
    check(&[
        (
            "return cjson.encode({1, 'a/b', {}, cjson.null, true})",
            r#""[1,\"a\\/b\",{},null,true]""#,
        ),
        (
            "return cjson.encode({2^53, 1e-5, 0.1, {[2] = 1}})",
            r#""[9.007199254741e+15,1e-05,0.1,[null,1]]""#,
        ),
        (
            r#"return cjson.decode('{"a": ["\\ud83d\\ude00", 0x10, -1e2]}').a"#,
            r#"["\xf0\x9f\x98\x80", 16, -100]"#,
        ),
        ("cjson.encode_sparse_array(true) return cjson.encode({[99] = 1})", r#""{\"99\":1}""#),
        ("cjson.new().encode_max_depth(1) return cjson.encode({{1}})", r#""[[1]]""#),
    ]);
    check_errors(&[
        (
            "cjson.decode('[1,]')",
            "user_script:1: Expected value but found T_ARR_END at character 4",
        ),
        ("cjson.encode({[99] = 1})", "Cannot serialise table: excessively sparse array"),
        ("cjson.encode(0 / 0)", "Cannot serialise number: must not be NaN or Inf"),
        ("cjson.encode(type)", "Cannot serialise function: type not supported"),
    ]);
}

#[test]
fn message_pack_is_written_and_read() {
    check(&[
        (
            "return cmsgpack.pack({-33, 256, 1.5}, {a = true})",
            r#""\x93\xd0\xdf\xcd\x01\x00\xca?\xc0\x00\x00\x81\xa1a\xc3""#,
        ),
        ("return {cmsgpack.unpack_one('\\1\\2\\3', 1)}", "[2, 2]"),
        ("return {cmsgpack.unpack_limit('\\1\\2', 5)}", "[-1, 1, 2]"),
    ]);
    check_errors(&[
        ("cmsgpack.unpack('\\221\\255\\255\\255\\255')", "Missing bytes in input."),
        ("cmsgpack.unpack('\\193')", "Bad data format in input."),
    ]);
}

#[test]
fn structures_are_packed_and_unpacked() {
    check(&[
        (
            "return struct.pack('>Hc0<!4i4s', 2, 'ab', -2, 'z')",
            r#""\x00\x02ab\xfe\xff\xff\xffz\x00""#,
        ),
        ("return {struct.unpack('dLc0', struct.pack('dLc0', 7, 2, 'ab'))}", r#"[7, "ab", 19]"#),
        ("return struct.size('!8bd')", "16"),
    ]);
    check_errors(&[
        ("struct.unpack('i', 'a')", "bad argument #2 to 'unpack' (data string too short)"),
        ("struct.pack('i2147483648', 1)", "integral size overflow"),
    ]);
}

#[test]
fn bits_are_32_wide() {
    check(&[
        (
            "return {bit.tobit(2^32 + 5), bit.band(-1, 255, 15), bit.lshift(1, 31)}",
            "[5, 15, -2147483648]",
        ),
        (
            "return {bit.rshift(-1, 28), bit.arshift(-16, 2), bit.ror(1, 33)}",
            "[15, -4, -2147483648]",
        ),
        ("return {bit.tohex(255, -4), bit.tohex(65535, -2^31)}", r#"["00FF", "0000FFFF"]"#),
    ]);
}

#[test]
fn replaced_functions_act_like_their_originals() {
    check(&[
        (
            "local t = {3, 1} table.insert(t, 1, 2) table.insert(t, 0) table.sort(t) \
             return {table.remove(t, 1), table.concat(t, ',')}",
            r#"[0, "1,2,3"]"#,
        ),
        (
            "return {('abc'):sub(-2), ('abc'):upper(), ('%5.2f'):format(1), ('abc'):byte(2, 3)}",
            r#"["bc", "ABC", " 1.00", 98, 99]"#,
        ),
        (
            "local f = coroutine.wrap(function(a) return coroutine.yield(a + 1) end) \
             return {f(1), f(5)}",
            "[2, 5]",
        ),
        ("return {xpcall(function() error({7}) end, function(e) return e[1] end)}", "[nil, 7]"),
        (
            "return {pcall(function() ('a'):rep() end)}",
            r#"[nil, "user_script:1: bad argument #1 to \'rep\' (number expected, got no value)"]"#,
        ),
    ]);
}
