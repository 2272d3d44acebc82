{{- define "libra.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* Pods are called NAME-1, NAME-2; a label of DNS has 63 characters at most, and hashes need 11. */}}
{{- define "libra.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 52 | trimSuffix "-" -}}
{{- else if contains (include "libra.name" .) .Release.Name -}}
{{- .Release.Name | trunc 52 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (include "libra.name" .) | trunc 52 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "libra.peersService" -}}
{{- include "libra.fullname" . }}-peers
{{- end -}}

{{/* What follows a pod's name in its DNS name. */}}
{{- define "libra.domain" -}}
{{- printf "%s.%s.svc.%s" (include "libra.peersService" .) .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{- define "libra.selector" -}}
app.kubernetes.io/name: {{ include "libra.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "libra.labels" -}}
{{ include "libra.selector" . }}
app.kubernetes.io/version: {{ .Values.image.tag | default .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "libra.image" -}}
{{- $repository := printf "%s%s" .Values.image.repository (ternary "-with-spark" "" .Values.launch.enabled) -}}
{{- printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote -}}
{{- end -}}

{{- define "libra.bootstrapTokenSecret" -}}
{{- default (printf "%s-bootstrap-token" (include "libra.fullname" .)) .Values.bootstrapTokenSecret -}}
{{- end -}}

{{- define "libra.scheme" -}}
{{- if .Values.tls.secret }}https{{ else }}http{{ end -}}
{{- end -}}

{{/* The appProtocol of a gRPC port. h2c means clear text. */}}
{{- define "libra.grpcProtocol" -}}
{{- if .Values.tls.secret }}https{{ else }}kubernetes.io/h2c{{ end -}}
{{- end -}}

{{- define "libra.serviceAccountName" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "libra.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end -}}

{{/* Whose permissions the drivers of Spark servers have. */}}
{{- define "libra.driverAccount" -}}
{{- include "libra.fullname" . }}-driver
{{- end -}}

{{/* Name of the metastore; empty if the chart starts none. Pods' labels have 63 characters at most, with a hash of 11. */}}
{{- define "libra.metastore" -}}
{{- if and .Values.metastore.enabled (not (dig "spark" "catalog" "metastore" "" .Values.config)) -}}
{{- printf "%s-metastore" (include "libra.fullname" . | trunc 42 | trimSuffix "-") -}}
{{- end -}}
{{- end -}}

{{- define "libra.metastoreSelector" -}}
app.kubernetes.io/name: {{ include "libra.name" . }}-metastore
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* Directory of the tables. A claim is mounted at the same path in all pods. */}}
{{- define "libra.warehouse" -}}
{{- .Values.metastore.warehouse.url | default "/warehouse" -}}
{{- end -}}

{{/* The part of application.yml that `catalog` stands for. */}}
{{- define "libra.catalogConfig" -}}
{{- with .Values.catalog -}}
{{- if .url -}}
{{- $prefix := printf "spark.sql.catalog.%s" .name -}}
{{- $properties := dict "type" "rest" "uri" .url "default-namespace" "default" "header.X-Iceberg-Access-Delegation" "vended-credentials" -}}
{{- if .credentialSecret -}}
{{- $_ := set $properties "credential" "${env:CATALOG_CREDENTIAL}" -}}
{{- /* Iceberg would renew its token by an exchange, which most providers refuse (apache/iceberg#12363). */ -}}
{{- $_ := set $properties "token-exchange-enabled" "false" -}}
{{- end -}}
spark:
  config:
    spark.sql.defaultCatalog: {{ quote .name }}
    {{ $prefix }}: org.apache.iceberg.spark.SparkCatalog
    {{- range $key, $value := mergeOverwrite $properties (.config | default dict) }}
    {{ printf "%s.%s" $prefix $key | quote }}: {{ toJson $value }}
    {{- end }}
{{- if eq .identity "user" }}
libra:
  authorization: "on"
  catalogs:
    {{ quote .name }}: {identity: user}
  issuer:
    url: {{ include "libra.scheme" $ }}://{{ include "libra.fullname" $ }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:{{ $.Values.service.port }}
    signing-keys: /etc/libra-issuer/signing-keys
    ticket-keys: /etc/libra-issuer/ticket-keys
{{- end }}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* application.yml: the values' `config`, and over it what is the chart's. */}}
{{- define "libra.config" -}}
{{- $root := . -}}
{{- $config := deepCopy .Values.config -}}
{{- $cluster := dict "name" .Values.clusterName -}}
{{- if gt (int .Values.replicas) 1 -}}
{{- $peers := dict -}}
{{- range $id := untilStep 1 (int (add1 (int .Values.replicas))) 1 -}}
{{- $_ := set $peers (toString $id) (printf "%s-%d.%s:9090" (include "libra.fullname" $root) $id (include "libra.domain" $root)) -}}
{{- end -}}
{{- $_ := set $cluster "peers" $peers -}}
{{- end -}}
{{- $spark := dict -}}
{{- if .Values.spark.remote -}}
{{- $_ := set $spark "remote" .Values.spark.remote -}}
{{- end -}}
{{- if .Values.allocations -}}
{{- $_ := set $spark "config" (dict "spark.scheduler.allocation.file" "/etc/libra/fairscheduler.xml") -}}
{{- end -}}
{{- if .Values.launch.enabled -}}
{{- $submit := dict "spark.kubernetes.namespace" .Release.Namespace "spark.kubernetes.container.image" .Values.launch.image "spark.kubernetes.authenticate.driver.serviceAccountName" (include "libra.driverAccount" .) -}}
{{- if and (include "libra.metastore" .) .Values.metastore.warehouse.claim -}}
{{- range $role := list "driver" "executor" -}}
{{- $volume := printf "spark.kubernetes.%s.volumes.persistentVolumeClaim.warehouse" $role -}}
{{- $_ := set $submit (printf "%s.options.claimName" $volume) $root.Values.metastore.warehouse.claim -}}
{{- $_ := set $submit (printf "%s.mount.path" $volume) (include "libra.warehouse" $root) -}}
{{- end -}}
{{- end -}}
{{- with .Values.launch.sharedDirectoryClaim -}}
{{- $_ := set $submit "spark.kubernetes.driver.volumes.persistentVolumeClaim.shared.options.claimName" . -}}
{{- $_ := set $submit "spark.kubernetes.driver.volumes.persistentVolumeClaim.shared.mount.path" "/shared" -}}
{{- $_ := set $submit "spark.libra.sharedDirectory" "file:/shared" -}}
{{- end -}}
{{- with .Values.catalog.credentialSecret -}}
{{- $_ := set $submit "spark.kubernetes.driver.secretKeyRef.CATALOG_CREDENTIAL" (printf "%s:credential" .) -}}
{{- end -}}
{{- if .Values.launch.pythonSandbox -}}
{{- $_ := set $submit "spark.libra.python.sandbox" "true" -}}
{{- end -}}
{{- $_ := set $spark "launch" (dict "master" "k8s://https://kubernetes.default.svc" "config" $submit) -}}
{{- end -}}
{{- with .Values.launch.serverGroups -}}
{{- $_ := set $spark "server-groups" . -}}
{{- end -}}
{{- $defaults := dict -}}
{{- $libraDefaults := dict -}}
{{- if and .Values.launch.enabled .Values.imagePullSecrets -}}
{{- $names := list -}}
{{- range .Values.imagePullSecrets -}}
{{- $names = append $names .name -}}
{{- end -}}
{{- $_ := set $defaults "launch" (dict "config" (dict "spark.kubernetes.container.image.pullSecrets" (join "," $names))) -}}
{{- end -}}
{{- if hasKey (.Values.launch.serverGroups | default dict) "default" -}}
{{- $_ := set $defaults "server-groups" (dict "default" (dict "source" "launcher")) -}}
{{- end -}}
{{- with include "libra.metastore" . -}}
{{- $uri := printf "thrift://%s.%s.svc.%s:9083" . $root.Release.Namespace $root.Values.clusterDomain -}}
{{- $_ := set $defaults "catalog" (dict "metastore" $uri "warehouse" (include "libra.warehouse" $root)) -}}
{{- if $root.Values.launch.enabled -}}
{{- $_ := set $libraDefaults "tables" (dict "writers" "plugin") -}}
{{- end -}}
{{- end -}}
{{- toYaml (mergeOverwrite (dict "libra" $libraDefaults "spark" $defaults) (include "libra.catalogConfig" . | fromYaml) $config (dict "libra" (dict "cluster" $cluster)) (dict "spark" $spark)) -}}
{{- end -}}
