{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "libra.fullname" . }}
  labels:
    {{- include "libra.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "libra.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {protocol: TCP, port: http}
        - {protocol: TCP, port: connect}
        - {protocol: TCP, port: flight}
        - {protocol: TCP, port: livy}
        - {protocol: TCP, port: thrift}
      {{- with .Values.networkPolicy.httpFrom }}
      from:
        {{- toYaml . | nindent 8 }}
        {{- if $.Values.launch.enabled }}
        # Drivers report there.
        - podSelector:
            matchLabels: {spark-role: driver}
        {{- end }}
      {{- end }}
    {{- with .Values.networkPolicy.issuerFrom }}
    # Public keys and tokens. Executors get theirs from their driver.
    - ports:
        - {protocol: TCP, port: http}
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    - ports:
        - {protocol: TCP, port: grpc}
      from:
        - podSelector:
            matchLabels:
              {{- include "libra.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.grpcFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
