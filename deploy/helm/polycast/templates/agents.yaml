{{- $agents := list . "agents" }}
{{- $engines := include "polycast.engines" . }}
{{- $config := include "polycast.config" $agents | fromYaml }}
{{- /* Agents have a high priority, so the scheduler would evict MetalLB's speakers to free the port. */}}
{{- if and (.Capabilities.APIVersions.Has "metallb.io/v1beta1") (not (hasKey $config "gossip-port")) }}
{{- fail "MetalLB uses port 7946 of each node. Give Polycast another: --set ports.gossip=7846. If MetalLB does not use it here, set 7946." }}
{{- end -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ include "polycast.name" . }}-agents
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    matchLabels:
      {{- include "polycast.selector" $agents | nindent 6 }}
  updateStrategy:
    rollingUpdate:
      maxUnavailable: {{ .Values.agents.maxUnavailable }}
  template:
    metadata:
      {{- include "polycast.podMetadata" $agents | nindent 6 }}
    spec:
      # On the node's own network the engine finds the mirror at 127.0.0.1, and multicast works.
      hostNetwork: true
      priorityClassName: {{ quote .Values.agents.priorityClassName }}
      affinity: {{ toJson .Values.agents.affinity }}
      {{- include "polycast.podSpec" $agents | nindent 6 }}
      {{- if or (not .Values.insecure) (ne $engines "none") }}
      initContainers:
        {{- if not .Values.insecure }}
        {{- include "polycast.joinContainer" $agents | nindent 8 }}
        {{- end }}
        {{- if ne $engines "none" }}
        - name: engines
          image: {{ include "polycast.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if eq $engines "undo" }}
          args: [image, setup, --root, /host, --undo]
          {{- else }}
          {{- $mirror := $config.mirror | replace "0.0.0.0:" "127.0.0.1:" | replace "[::]:" "127.0.0.1:" }}
          {{- /* A mirror at port 5001 also listens at 501, which no ordinary user can take. */}}
          {{- $mirror = regexReplaceAll ":5001$" $mirror ":501" }}
          command:
            - sh
            - -c
            - |
              timeout 120 polycast image setup --root /host "$@" ||
                echo 'What to do: setup has failed, so this node may pull without the mirror. This log has the cause.' | tee /dev/termination-log
              # The agent gets copies, because a mount of a path that the node lacks would keep it from starting.
              [ ! -d /host/etc/polycast/engines ] || cp -R /host/etc/polycast/engines/. /engine-settings
              for bundle in etc/ssl/certs/ca-certificates.crt etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem var/lib/ca-certificates/ca-bundle.pem; do
                [ -f /host/$bundle ] && cat /host/$bundle
              done > /authorities/ca-certificates.crt
              exit 0
            - setup
          args: {{ concat (list "--mirror" $mirror) (.Values.agents.setupArgs | default list) | toJson }}
          {{- end }}
          resources: {{ toJson .Values.agents.resources }}
          securityContext:
            # SELinux lets no other container write the node's files.
            privileged: true
          volumeMounts:
            - name: node
              mountPath: /host
            - name: engine-settings
              mountPath: /engine-settings
            - name: copied-authorities
              mountPath: /authorities
        {{- end }}
      {{- end }}
      containers:
        {{- include "polycast.agentContainer" $agents | nindent 8 }}
        {{- if eq $engines "setup" }}
        # It sleeps, so that `polycast image check --root /host` can run in it. The agent must not see the node's files: orders read files.
        - name: node
          image: {{ include "polycast.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [sh, -c, 'trap exit TERM; while :; do sleep 86400 & wait; done']
          env:
            - name: POLYCAST_API
              value: {{ include "polycast.api" $agents | quote }}
          resources:
            requests: { cpu: 1m, memory: 4Mi }
            limits: {{ toJson (.Values.agents.resources.limits | default dict) }}
          securityContext:
            {{- include "polycast.restricted" . | nindent 12 }}
            capabilities:
              drop: [ALL]
              # These let it read the engine's files and process, and run the node's own client for a test pull.
              add: [DAC_OVERRIDE, SYS_PTRACE, SYS_CHROOT]
            seLinuxOptions:
              level: s0
              type: spc_t
          volumeMounts:
            # The check repeats setup as a dry run, whose result depends on what can be written.
            - name: node
              mountPath: /host
            - name: data
              mountPath: /var/lib/polycast
              readOnly: true
        {{- end }}
      volumes:
        {{- include "polycast.volumes" $agents | nindent 8 }}
        - name: data
          hostPath:
            path: {{ quote .Values.agents.dataDirectory }}
            type: DirectoryOrCreate
        {{- range $index, $path := .Values.agents.destRoots }}
        - name: dest-{{ $index }}
          hostPath:
            path: {{ quote $path }}
            type: DirectoryOrCreate
        {{- end }}
        {{- if ne $engines "none" }}
        - name: node
          hostPath:
            path: /
        - name: engine-settings
          emptyDir: {}
        - name: copied-authorities
          emptyDir: {}
        {{- end }}
{{- if hasPrefix "system-" .Values.agents.priorityClassName }}
---
# GKE admits pods of this priority only to a namespace that has a quota for them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ include "polycast.name" . }}-agents
  namespace: {{ quote .Release.Namespace }}
spec:
  hard:
    pods: 1M
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: [{{ quote .Values.agents.priorityClassName }}]
{{- end }}
