{{ config(materialized='incremental', incremental_strategy='append' if target.name == 'thrift' else 'merge', unique_key='id') }}
SELECT * FROM {{ ref('priced_orders') }}
{% if is_incremental() %} WHERE day > (SELECT max(day) FROM {{ this }}) {% endif %}
