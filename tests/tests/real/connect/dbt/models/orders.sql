SELECT id AS number, id % 50 AS customer, id * 1.5 AS amount FROM range(5000)
