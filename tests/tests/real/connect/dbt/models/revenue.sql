{{ config(materialized='table', file_format='parquet') }}
SELECT country, sum(amount) AS revenue
FROM {{ ref('orders') }} JOIN {{ ref('customers') }} USING (customer)
GROUP BY country
