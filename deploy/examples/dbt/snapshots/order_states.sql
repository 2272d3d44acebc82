{# The history of each order's state. A snapshot needs MERGE, so it is disabled for Parquet. #}
{% snapshot order_states %}
{{ config(enabled=var('format', 'parquet') == 'delta', unique_key='id', strategy='check', check_cols=['state']) }}
SELECT id, state FROM {{ ref('raw_orders') }}
{% endsnapshot %}
