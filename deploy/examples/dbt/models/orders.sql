{# Each run adds the orders of new days. Delta Lake also updates changed orders; Parquet has no MERGE. #}
{{ config(
    materialized='incremental',
    incremental_strategy='merge' if var('format', 'parquet') == 'delta' else 'append',
    unique_key='id'
) }}

SELECT * FROM {{ ref('priced_orders') }}
{% if is_incremental() %} WHERE day > (SELECT max(day) FROM {{ this }}) {% endif %}
