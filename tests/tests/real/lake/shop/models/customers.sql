{{ config(materialized='table', grants={'select': ['bob']} if target.name != 'thrift' else {}) }}
SELECT name, int(sum(price)) AS paid
FROM {{ ref('raw_customers') }} c JOIN {{ ref('orders') }} o ON c.id = o.customer
WHERE state = 'paid'
GROUP BY name
