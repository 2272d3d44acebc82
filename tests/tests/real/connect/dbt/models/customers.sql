SELECT id AS customer, element_at(array('DE', 'FR', 'US'), CAST(id % 3 + 1 AS INT)) AS country FROM range(50)
