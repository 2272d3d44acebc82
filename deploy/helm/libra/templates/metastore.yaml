{{- with include "libra.metastore" . }}
{{- $warehouse := $.Values.metastore.warehouse }}
{{- if not (or $warehouse.url $warehouse.claim) }}
{{- fail "metastore.warehouse: metastore.enabled needs a place that all pods of Spark reach: `url`, such as s3a://bucket/tables, or `claim`, a PersistentVolumeClaim with ReadWriteMany" }}
{{- end }}
{{- if and $warehouse.url $warehouse.claim }}
{{- fail "metastore.warehouse: set either `url` or `claim`" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ . }}
  labels:
    {{- include "libra.labels" $ | nindent 4 }}
    app.kubernetes.io/component: metastore
spec:
  type: ClusterIP
  selector:
    {{- include "libra.metastoreSelector" $ | nindent 4 }}
  ports:
    - {name: metastore, port: 9083, targetPort: metastore}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ . }}
  labels:
    {{- include "libra.labels" $ | nindent 4 }}
    app.kubernetes.io/component: metastore
spec:
  # Only one process can open the database.
  replicas: 1
  serviceName: {{ . }}
  selector:
    matchLabels:
      {{- include "libra.metastoreSelector" $ | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "libra.metastoreSelector" $ | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      # A Service called spark would bring SPARK_… variables of its own.
      enableServiceLinks: false
      {{- with $.Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      # The same user as in the pods of Spark, which write to the same directories.
      securityContext:
        runAsNonRoot: true
        runAsUser: 10002
        runAsGroup: 10002
        fsGroup: 10002
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: metastore
          image: {{ $.Values.launch.image | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          workingDir: /var/lib/spark
          command: [/opt/spark/bin/spark-class, org.apache.hadoop.hive.metastore.HiveMetaStore]
          args:
            - --hiveconf
            - javax.jdo.option.ConnectionURL=jdbc:derby:;databaseName=/var/lib/spark/metastore_db;create=true
            - --hiveconf
            - datanucleus.schema.autoCreateAll=true
            - --hiveconf
            - hive.metastore.schema.verification=false
            - --hiveconf
            - hive.metastore.warehouse.dir={{ include "libra.warehouse" $ }}
            # Spark's jars lack the default pool, BoneCP. With that, each DROP SCHEMA reports an error.
            - --hiveconf
            - datanucleus.connectionPoolingType=HikariCP
            # Spark's jars lack what asynchronous logs need.
            - --hiveconf
            - hive.async.log.enabled=false
            # Hive compares columns by position, and would refuse to drop one from an Iceberg table.
            - --hiveconf
            - hive.metastore.disallow.incompatible.col.type.changes=false
            {{- range $key, $value := $.Values.metastore.config }}
            - --hiveconf
            - {{ printf "%s=%s" $key $value | quote }}
            {{- end }}
          {{- with $.Values.metastore.extraEnv }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: metastore, containerPort: 9083}
          startupProbe:
            tcpSocket: {port: metastore}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            tcpSocket: {port: metastore}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            tcpSocket: {port: metastore}
            periodSeconds: 5
          resources:
            {{- toYaml $.Values.metastore.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/spark}
            - {name: tmp, mountPath: /tmp}
            {{- range $index, $name := keys (default dict $.Values.metastore.secretMounts) | sortAlpha }}
            - {name: secret-{{ $index }}, mountPath: {{ get $.Values.metastore.secretMounts $name | quote }}, readOnly: true}
            {{- end }}
            {{- if $warehouse.claim }}
            - {name: warehouse, mountPath: {{ include "libra.warehouse" $ }}}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- range $index, $name := keys (default dict $.Values.metastore.secretMounts) | sortAlpha }}
        - name: secret-{{ $index }}
          secret:
            secretName: {{ $name | quote }}
        {{- end }}
        {{- with $warehouse.claim }}
        - name: warehouse
          persistentVolumeClaim:
            claimName: {{ . }}
        {{- end }}
  persistentVolumeClaimRetentionPolicy:
    {{- toYaml $.Values.persistence.retention | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "libra.metastoreSelector" $ | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $.Values.metastore.size }}
{{- if $.Values.networkPolicy.enabled }}
---
# The metastore has no authentication: whoever reaches it can change and drop tables.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ . }}
  labels:
    {{- include "libra.labels" $ | nindent 4 }}
    app.kubernetes.io/component: metastore
spec:
  podSelector:
    matchLabels:
      {{- include "libra.metastoreSelector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {protocol: TCP, port: metastore}
      from:
        - podSelector:
            matchLabels: {spark-role: driver}
        {{- with $.Values.networkPolicy.metastoreFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
{{- end }}
