//! The settings of `cjson`.

/// What the functions of that name in `cjson` set. Each script starts with the defaults.
#[derive(Clone, Copy, PartialEq)]
pub struct Settings {
    /// Whether an array that is too sparse becomes an object, or an error.
    pub sparse_convert: i64,
    pub sparse_ratio: i64,
    pub sparse_safe: i64,
    pub encode_max_depth: i64,
    pub decode_max_depth: i64,
    pub encode_number_precision: i64,
    pub encode_keep_buffer: i64,
    /// The place of the choice in `["off", "on", "null"]`.
    pub encode_invalid_numbers: i64,
    pub decode_invalid_numbers: i64,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            sparse_convert: 0,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_max_depth: 1000,
            decode_max_depth: 1000,
            encode_number_precision: 14,
            encode_keep_buffer: 1,
            encode_invalid_numbers: 0,
            decode_invalid_numbers: 1,
        }
    }
}
