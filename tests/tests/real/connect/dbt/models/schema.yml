models:
  - name: revenue
    columns: [{name: country, data_tests: [unique, not_null]}]
