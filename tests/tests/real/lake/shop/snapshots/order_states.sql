{% snapshot order_states %}
{{ config(unique_key='id', strategy='check', check_cols=['state']) }}
SELECT id, state FROM {{ ref('raw_orders') }}
{% endsnapshot %}
