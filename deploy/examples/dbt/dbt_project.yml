# A small shop: two seeds, a view, an incremental model, a table with grants, a test and a snapshot.
name: shop
version: "1.0"
profile: shop
flags: {send_anonymous_usage_stats: false}

# Tables are Parquet files, as in a plain `cargo dev`. With Delta Lake, add --vars '{format: delta}'.
seeds: {+file_format: "{{ var('format', 'parquet') }}"}
models: {+file_format: "{{ var('format', 'parquet') }}"}
snapshots: {+file_format: delta}
