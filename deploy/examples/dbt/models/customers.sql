{# With --vars '{readers: [bob]}', dbt grants SELECT to these users or groups. Libra stores and enforces the privilege. #}
{{ config(materialized='table', grants={'select': var('readers')} if var('readers', none) else {}) }}

SELECT name, int(sum(price)) AS paid
FROM {{ ref('raw_customers') }} c JOIN {{ ref('orders') }} o ON c.id = o.customer
WHERE state = 'paid'
GROUP BY name
