# A small shop in the manner of dbt's example "jaffle shop".
name: shop
version: "1.0"
profile: shop
flags: {send_anonymous_usage_stats: false}
seeds: {+file_format: "{{ 'parquet' if target.name == 'thrift' else 'delta' }}"}
models: {+file_format: "{{ 'parquet' if target.name == 'thrift' else 'delta' }}"}
snapshots: {+file_format: delta}
