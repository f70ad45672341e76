{{- include "troupe.checkValues" . }}
{{- include "troupe.checkUpgrade" . }}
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
      automountServiceAccountToken: false
      # Service links are variables named TROUPE_*, which the server would take for settings.
      enableServiceLinks: false
      {{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch"
        "seccompProfile" (dict "type" "RuntimeDefault") }}
      {{- if not .Values.openShift }}
        {{- $security = merge $security (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) }}
      {{- end }}
      {{- range $key, $value := .Values.podSecurityContext }}{{ $_ := set $security $key $value }}{{ end }}
      securityContext: {{ toJson $security }}
      {{- range $key := list "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName"
        "serviceAccountName" }}
        {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
        {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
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
          {{- with .Values.image }}
          image: {{ printf "%s:%s" .repository (.tag | default $.Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .pullPolicy | default (ternary "Never" "IfNotPresent" (eq .repository "troupe")) }}
          {{- end }}
          command: [troupe]
          args: {{- include "troupe.flags" . | nindent 12 }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # For troupectl, in the startup probe and under kubectl exec.
            - {name: ETCDCTL_ENDPOINTS, value: "{{ $scheme }}://$(POD).{{ include "troupe.domain" . }}:2379"}
            {{- if eq $scheme "https" }}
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
            exec: {command: [troupectl, enable-auth]}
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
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
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
