{{- $seeds := list . "seeds" }}
{{- $name := include "polycast.name" . }}
{{- /* The containers that need the API of Kubernetes, each with its command. */}}
{{- $helpers := dict }}
{{- if not .Values.insecure }}
{{- $_ := set $helpers "tokens" (list "keep-tokens" (printf "--seeds=%s-seed-token" $name) (printf "--nodes=%s-node-token" $name)) }}
{{- end }}
{{- if (.Values.nodes).forgetDeleted }}
{{- $_ := set $helpers "nodes" (list "forget-deleted") }}
{{- end }}
{{- /* The size in a StatefulSet cannot be changed. Without a cluster to ask, the lookup is empty. */}}
{{- $storage := .Values.seeds.storage }}
{{- if not $storage }}
{{- $sets := lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- $storage = ternary "50Gi" "10Gi" (empty $sets) }}
{{- range $sets.items }}
{{- if eq .metadata.name (printf "%s-seeds" (include "polycast.name" $)) }}
{{- $storage = (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- end }}
{{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "polycast.name" . }}-seeds
  namespace: {{ quote .Release.Namespace }}
spec:
  replicas: {{ int .Values.seeds.replicas }}
  serviceName: {{ include "polycast.name" . }}-seeds
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "polycast.selector" $seeds | nindent 6 }}
  template:
    metadata:
      {{- include "polycast.podMetadata" $seeds | nindent 6 }}
    spec:
      # Seeds are on the pod network: on the node's own network its agent has the ports.
      {{- include "polycast.podSpec" $seeds | nindent 6 }}
      {{- with .Values.seeds.affinity }}
      affinity: {{ toJson . }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels:
                    {{- include "polycast.selector" $seeds | nindent 20 }}
            {{- end }}
      {{- end }}
      {{- if not .Values.insecure }}
      initContainers:
        {{- include "polycast.joinContainer" $seeds | nindent 8 }}
      {{- end }}
      containers:
        {{- include "polycast.agentContainer" $seeds | nindent 8 }}
        {{- range $helper, $command := $helpers }}
        - name: {{ $helper }}
          image: {{ include "polycast.image" $ | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          # A container's first process ignores SIGTERM until it has a handler, and a shell has one at once.
          command: [sh, -c, 'trap exit TERM; polycast "$@" & wait $!', {{ $helper }}]
          args: {{ concat (list "kubernetes") $command (list "--api" (include "polycast.api" $seeds)) | toJson }}
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: {{ toJson ($.Values.seeds.resources.limits | default dict) }}
          securityContext:
            {{- include "polycast.restricted" $ | nindent 12 }}
            capabilities:
              drop: [ALL]
              # The seed's keys belong to the owner of the volume, who need not be root.
              add: [DAC_OVERRIDE]
          volumeMounts:
            - name: data
              mountPath: /var/lib/polycast
              readOnly: true
            - name: account
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              readOnly: true
        {{- end }}
      volumes:
        {{- include "polycast.volumes" $seeds | nindent 8 }}
        {{- if $helpers }}
        # The agent's container does not get this token, because orders can read its files.
        - name: account
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
              - downwardAPI: { items: [{ path: namespace, fieldRef: { fieldPath: metadata.namespace } }] }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.seeds.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote $storage }}
{{- if gt (int .Values.seeds.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "polycast.name" . }}-seeds
  namespace: {{ quote .Release.Namespace }}
spec:
  maxUnavailable: 1
  {{- if semverCompare ">=1.27.0-0" .Capabilities.KubeVersion.Version }}
  # A seed that is not ready anyway does not hold up a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{- include "polycast.selector" $seeds | nindent 6 }}
{{- end }}
