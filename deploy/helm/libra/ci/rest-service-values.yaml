# An Iceberg REST catalog is the only catalog, and sees one service account (deploy/docs/rest-catalog.md).
replicas: 1
image:
  tag: iceberg-rest
launch:
  enabled: true
  image: whereq/libra-spark:4.1.4-iceberg-rest
  sharedDirectoryClaim: sessions
  serverGroups:
    default: {min: 0, max: 3}
catalog:
  url: https://catalog.example/iceberg
  name: sales
  credentialSecret: catalog
  config:
    oauth2-server-uri: https://login.example/token
