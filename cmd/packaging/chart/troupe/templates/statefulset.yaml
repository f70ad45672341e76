{{- include "troupe.checkValues" . }}
{{- include "troupe.checkUpgrade" . }}
{{- if not .Values.restore.fromSnapshot }}
{{- $name := include "troupe.name" . }}
{{- $scheme := include "troupe.scheme" . }}
{{- /* The Secrets, by their directory in /etc/troupe. */}}
{{- $secrets := dict }}
{{- if eq $scheme "https" }}
  {{- $secret := .Values.tls.secret | default (printf "%s-tls" $name) }}
  {{- $secrets = dict "tls" $secret "peer-tls" (.Values.tls.peerSecret | default $secret) }}
{{- end }}
{{- with .Values.backup.credentialsSecret }}{{ $_ := set $secrets "backup" . }}{{ end }}
{{- with .Values.restore.identitySecret }}{{ $_ := set $secrets "restore" . }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.size }}
  # No member is ready until others run, at the first start and after a full outage.
  podManagementPolicy: Parallel
  {{- if eq (toString .Values.updateStrategy) "RollingUpdate" }}
  # Without a partition, a pod that is deleted during an update may come back with its old settings.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- else }}
  updateStrategy: {type: OnDelete}
  {{- end }}
  selector:
    matchLabels: {{- include "troupe.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "troupe.selector" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "troupe.podSettings" . | nindent 6 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- $labels := dict "matchLabels" (include "troupe.selector" . | fromYaml) }}
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $labels }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{- toYaml $term | nindent 16 }}
          {{- end }}
      containers:
        - name: troupe
          {{- include "troupe.containerSettings" . | nindent 10 }}
          command: [troupe]
          args: {{- include "troupe.flags" . | nindent 12 }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- if eq $scheme "https" }}
            # For troupectl, in the startup probe and under kubectl exec. The certificate does not name 127.0.0.1.
            - {name: ETCDCTL_ENDPOINTS, value: "https://$(POD).{{ include "troupe.domain" . }}:2379"}
            - {name: ETCDCTL_CACERT, value: /etc/troupe/tls/ca.crt}
            - {name: ETCDCTL_CERT, value: /etc/troupe/tls/tls.crt}
            - {name: ETCDCTL_KEY, value: /etc/troupe/tls/tls.key}
            {{- end }}
            {{- with .Values.rootPassword.secret }}
            - {name: ETCDCTL_USER, value: root}
            - name: ETCDCTL_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: {{ quote $.Values.rootPassword.key }}}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          startupProbe:
            {{- if .Values.rootPassword.secret }}
            # Unlike a Job, this keeps the pod out of the client Service until authentication is on, also in a cluster
            # that has started empty again. It needs a quorum, so it never gives up.
            exec: {command: [troupectl, enable-auth, --command-timeout=20s]}
            failureThreshold: 1000000000
            timeoutSeconds: 30
            {{- else }}
            httpGet: {path: /livez, port: metrics}
            failureThreshold: 1800
            timeoutSeconds: 5
            {{- end }}
            periodSeconds: 2
          # This does not depend on the quorum: a restart would not bring it back.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          # Nodes send new connections here until they have heard of the pod's deletion.
          lifecycle:
            preStop:
              exec: {command: [troupectl, sleep, 5s]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            {{- if .Values.backup.claim }}
            - {name: archive, mountPath: /var/lib/backup}
            {{- end }}
            {{- range $dir, $_ := $secrets }}
            - {name: {{ $dir }}, mountPath: /etc/troupe/{{ $dir }}, readOnly: true}
            {{- end }}
      {{- if or $secrets .Values.backup.claim }}
      volumes:
        {{- with .Values.backup.claim }}
        - name: archive
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- range $dir, $secret := $secrets }}
        - name: {{ $dir }}
          secret: {secretName: {{ quote $secret }}, optional: {{ eq $dir "restore" }}, defaultMode: 288} # 0440
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "troupe.claim" . | nindent 8 }}
{{- end }}
