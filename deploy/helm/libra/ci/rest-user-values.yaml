# An Iceberg REST catalog is the only catalog, and sees each user. deploy/docs/rest-catalog.md builds the
# images and the Secret.
image:
  tag: iceberg-rest
launch:
  enabled: true
  image: whereq/libra-spark:4.1.4-iceberg-rest
  pythonSandbox: true
  sharedDirectoryClaim: sessions
  serverGroups:
    default: {min: 0, max: 3}
catalog:
  url: http://nessie.nessie.svc:19120/iceberg
  identity: user
  issuerSecret: libra-issuer
  # Nessie 0.99 needs these.
  config: {view-endpoints-supported: "true", rest.client.max-retries: "1"}
networkPolicy:
  httpFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: clients}
  issuerFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: nessie}
