SELECT id, customer, cents DIV 100 AS price, state, day FROM {{ ref('raw_orders') }}
