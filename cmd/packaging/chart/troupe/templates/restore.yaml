{{- /* The first member's volume becomes a cluster of one, which the empty members join after the next install. */}}
{{- if .Values.restore.fromSnapshot }}
{{- $name := include "troupe.name" . }}
{{- $peer := printf "%s://%s-0.%s:2380" (include "troupe.scheme" .) $name (include "troupe.domain" .) }}
{{- range untilStep 1 (int .Values.size) 1 }}
  {{- $claim := printf "data-%s-%d" $name . }}
  {{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
    {{- fail (printf "%s is left from another cluster: delete its claims, or choose another release name" $claim) }}
  {{- end }}
{{- end -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "troupe.selector" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "troupe.claim" . | nindent 2 }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-restore
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "troupe.toolLabels" . | nindent 4 }}
spec:
  {{- include "troupe.podSettings" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: troupectl
      {{- include "troupe.containerSettings" . | nindent 6 }}
      stdin: true
      stdinOnce: true
      command: [troupectl, snapshot, restore, "-"]
      args:
        - --name={{ $name }}-0
        - --data-dir=/var/lib/etcd/data
        - --initial-cluster={{ $name }}-0={{ $peer }}
        - --initial-advertise-peer-urls={{ $peer }}
        # Each restore gets a cluster ID of its own, and its clients list again.
        - --initial-cluster-token=$(POD_UID)
        - --bump-revision=1000000000
        - --mark-compacted
      env:
        - name: POD_UID
          valueFrom: {fieldRef: {fieldPath: metadata.uid}}
      resources: {{ toJson .Values.resources }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/etcd}
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: data-{{ $name }}-0}}
{{- end }}
