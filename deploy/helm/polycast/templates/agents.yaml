{{- $agents := list . "agents" -}}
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
      dnsPolicy: ClusterFirstWithHostNet
      priorityClassName: {{ quote .Values.agents.priorityClassName }}
      affinity: {{ toJson .Values.agents.affinity }}
      {{- include "polycast.podSpec" $agents | nindent 6 }}
      {{- if or .Values.secured (ne .Values.engines "none") }}
      initContainers:
        {{- if .Values.secured }}
        {{- include "polycast.joinContainer" $agents | nindent 8 }}
        {{- end }}
        {{- if ne .Values.engines "none" }}
        - name: engines
          image: {{ include "polycast.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [image, setup, --root, /host{{ if eq .Values.engines "undo" }}, --undo{{ end }}]
          resources: {{ toJson .Values.agents.resources }}
          securityContext:
            # SELinux lets no other container write the node's files.
            privileged: true
          volumeMounts:
            - name: node
              mountPath: /host
        {{- end }}
      {{- end }}
      containers:
        {{- include "polycast.agentContainer" $agents | nindent 8 }}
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
        {{- if ne .Values.engines "none" }}
        - name: node
          hostPath:
            path: /
        {{- end }}
