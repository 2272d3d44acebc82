{{- /* Kubernetes restarts the pod with the highest number even if another one is down, which ends the majority. */ -}}
{{- if and .Release.IsUpgrade .Values.upgradeNeedsReadyCoordinators }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "libra.fullname" .) }}
{{- $ready := dig "status" "readyReplicas" 0 . | int }}
{{- if and (gt (int .spec.replicas) 1) (lt $ready (int .spec.replicas)) }}
{{- fail (printf "only %d of %d coordinators are ready, so this upgrade could leave the cluster without a leader. Repair them first. If this upgrade is the repair, add --set upgradeNeedsReadyCoordinators=false" $ready (int .spec.replicas)) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "libra.fullname" . }}
  labels:
    {{- include "libra.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "libra.peersService" . }}
  # The first pod is NAME-1: its number is its id in the cluster, and ids begin with 1.
  ordinals:
    start: 1
  # All at once: a cluster forms only when all of its nodes have been heard.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: {{ .Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy:
    {{- toYaml .Values.persistence.retention | nindent 4 }}
  selector:
    matchLabels:
      {{- include "libra.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "libra.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ printf "%s\n%s" (include "libra.config" .) .Values.allocations | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "libra.serviceAccountName" . }}
      automountServiceAccountToken: {{ .Values.launch.enabled }}
      # A Service called libra would bring LIBRA_… variables of its own.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- if .Values.affinity }}
      affinity:
        {{- toYaml .Values.affinity | nindent 8 }}
      {{- else if eq .Values.antiAffinity "hard" }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "libra.selector" . | nindent 18 }}
      {{- else if eq .Values.antiAffinity "soft" }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "libra.selector" . | nindent 20 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: libra
          image: {{ include "libra.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, --config, /etc/libra/application.yml]
          env:
            - name: LIBRA_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - {name: LIBRA_NODE_HTTP, value: "0.0.0.0:8080"}
            - {name: LIBRA_NODE_GRPC, value: "0.0.0.0:9090"}
            - {name: LIBRA_NODE_CONNECT, value: "0.0.0.0:15003"}
            - {name: LIBRA_NODE_FLIGHT, value: "0.0.0.0:32010"}
            - {name: LIBRA_NODE_LIVY, value: "0.0.0.0:8998"}
            - {name: LIBRA_NODE_THRIFT, value: "0.0.0.0:10000"}
            - {name: LIBRA_NODE_DATA_DIR, value: /var/lib/libra/data}
            - name: LIBRA_BOOTSTRAP_TOKEN
              valueFrom:
                secretKeyRef:
                  name: {{ include "libra.bootstrapTokenSecret" . }}
                  key: token
            {{- if or .Values.launch.enabled .Values.catalog.issuerSecret }}
            # Drivers report to it, and Spark fetches tokens there.
            - name: LIBRA_NODE_ADVERTISE_HTTP
              value: {{ include "libra.fullname" . }}-$(LIBRA_NODE_ID).{{ include "libra.domain" . }}:8080
            {{- end }}
            {{- if .Values.tls.secret }}
            - {name: LIBRA_TLS_CERTIFICATE, value: /etc/libra-tls/node-$(LIBRA_NODE_ID).pem}
            - {name: LIBRA_TLS_KEY, value: /etc/libra-tls/node-$(LIBRA_NODE_ID)-key.pem}
            - {name: LIBRA_TLS_NODE_CA, value: /etc/libra-tls/node-ca.pem}
            # For `libra` in the pod itself.
            - {name: LIBRA_CA, value: /etc/libra-tls/node-ca.pem}
            - {name: LIBRA_URL, value: "https://127.0.0.1:8080"}
            {{- end }}
            {{- if .Values.kerberos.secret }}
            - {name: LIBRA_SECURITY_KERBEROS_KEYTAB, value: /etc/libra-kerberos/libra.keytab}
            - {name: KRB5_CONFIG, value: /etc/libra-kerberos/krb5.conf}
            {{- end }}
            {{- if .Values.serviceMonitor.enabled }}
            - {name: LIBRA_SECURITY_OPEN_METRICS, value: "true"}
            {{- end }}
            {{- with .Values.spark.remoteSecret }}
            {{- if .name }}
            - name: LIBRA_SPARK_REMOTE
              valueFrom:
                secretKeyRef:
                  name: {{ .name }}
                  key: {{ .key }}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: grpc, containerPort: 9090}
            - {name: connect, containerPort: 15003}
            - {name: flight, containerPort: 32010}
            - {name: livy, containerPort: 8998}
            - {name: thrift, containerPort: 10000}
          # Answers as soon as the log has been read, whatever the cluster is like.
          startupProbe:
            httpGet: {path: /actuator/health/liveness, port: http, scheme: {{ include "libra.scheme" . | upper }}}
            {{- toYaml .Values.probes.startup | nindent 12 }}
          # Knows neither cluster nor Spark: a node without a majority is not helped by a restart.
          livenessProbe:
            httpGet: {path: /actuator/health/liveness, port: http, scheme: {{ include "libra.scheme" . | upper }}}
            {{- toYaml .Values.probes.liveness | nindent 12 }}
          readinessProbe:
            httpGet: {path: /actuator/health/readiness, port: http, scheme: {{ include "libra.scheme" . | upper }}}
            {{- toYaml .Values.probes.readiness | nindent 12 }}
          {{- if .Values.preStopSeconds }}
          lifecycle:
            preStop:
              sleep:
                seconds: {{ .Values.preStopSeconds }}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/libra}
            - {name: config, mountPath: /etc/libra, readOnly: true}
            {{- if .Values.launch.enabled }}
            - {name: tmp, mountPath: /tmp}
            {{- end }}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/libra-tls, readOnly: true}
            {{- end }}
            {{- if .Values.kerberos.secret }}
            - {name: kerberos, mountPath: /etc/libra-kerberos, readOnly: true}
            {{- end }}
            {{- if .Values.catalog.issuerSecret }}
            - {name: issuer, mountPath: /etc/libra-issuer, readOnly: true}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ include "libra.fullname" . }}-config
        {{- if .Values.launch.enabled }}
        # spark-submit writes there.
        - {name: tmp, emptyDir: {}}
        {{- end }}
        {{- with .Values.tls.secret }}
        - name: tls
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.kerberos.secret }}
        - name: kerberos
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.catalog.issuerSecret }}
        - name: issuer
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "libra.selector" . | nindent 10 }}
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes:
          {{- toYaml .Values.persistence.accessModes | nindent 10 }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
