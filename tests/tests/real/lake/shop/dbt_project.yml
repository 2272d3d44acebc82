# A small shop in the manner of dbt's example "jaffle shop".
name: shop
version: "1.0"
profile: shop
flags: {send_anonymous_usage_stats: false}
seeds: {+file_format: delta}
models: {+file_format: delta}
snapshots: {+file_format: delta}
