//! Hashes the JSON bodies of requests. Equal values give the same hash, regardless of the order of fields and of white
//! space.

use serde_json::Value;
use xxhash_rust::xxh3::xxh3_128;

/// Returns the XXH3-128 hash of the body, with sorted fields and without white space.
pub fn body_hash(body: &Value) -> Vec<u8> {
    // With serde_json's feature `preserve_order`, which any crate of the build can enable, fields keep their order.
    let mut sorted = body.clone();
    sorted.sort_all_objects();
    xxh3_128(sorted.to_string().as_bytes())
        .to_be_bytes()
        .to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(text: &str) -> Vec<u8> {
        body_hash(&serde_json::from_str(text).unwrap())
    }

    #[test]
    fn the_hash_ignores_json_key_order_and_whitespace() {
        assert_ne!(hash(r#"{"a":1}"#), hash(r#"{"a":"1"}"#));
        assert_ne!(hash(r#"["a","b"]"#), hash(r#"["a,b"]"#));
        assert_eq!(
            hash(r#"{"a":1,"b":{"c":[1,2],"d":null}}"#),
            hash(" { \"b\" : {\"d\":null,\"c\":[1, 2]}, \"a\":1 } ")
        );
    }
}
