{{- $taint := (.Values.nodes).startupTaint }}
{{- if $taint }}
{{- $untaint := list . "untaint" }}
{{- $name := printf "%s-untaint" (include "polycast.name" .) }}
{{- $global := printf "%s.%s" $name .Release.Namespace -}}
# The taint is removed from elsewhere, so that a node whose agent never starts gets work too. No agent has any right on nodes.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  replicas: 2
  selector:
    matchLabels:
      {{- include "polycast.selector" $untaint | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "polycast.selector" $untaint | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      priorityClassName: {{ quote .Values.agents.priorityClassName }}
      nodeSelector: {{ toJson .Values.seeds.nodeSelector }}
      tolerations: {{ append (.Values.seeds.tolerations | default list) (dict "key" $taint "operator" "Exists") | toJson }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "polycast.selector" $untaint | nindent 14 }}
      {{- include "polycast.pullSecrets" . | nindent 6 }}
      containers:
        - name: untaint
          image: {{ include "polycast.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - kubernetes
            - untaint
            - {{ quote $taint }}
            - --pods=app.kubernetes.io/instance={{ .Release.Name }},app.kubernetes.io/component=agents
            - --timeout={{ .Values.nodes.taintTimeout | default "2m" }}
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: {{ toJson (.Values.seeds.resources.limits | default dict) }}
          securityContext:
            {{- include "polycast.restricted" . | nindent 12 }}
            runAsUser: 65534
            capabilities:
              drop: [ALL]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
{{- range $kind, $rule := dict "ClusterRole" "resources: [nodes], verbs: [list, watch, patch]" "Role" "resources: [pods], verbs: [list, watch]" }}
{{- $metadata := ternary (dict "name" $name "namespace" $.Release.Namespace) (dict "name" $global) (eq $kind "Role") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{ toJson $metadata }}
rules:
  - { apiGroups: [''], {{ $rule }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{ toJson $metadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ $metadata.name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote $.Release.Namespace }} }
{{- end }}
{{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
---
# A role can only allow all changes of a node. This allows just the one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $global }}
spec:
  matchConstraints:
    resourceRules:
      - { apiGroups: [''], apiVersions: [v1], operations: [UPDATE], resources: [nodes] }
  matchConditions:
    - name: account
      expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:{{ $name }}'
  validations:
    - message: This account may only remove the taint {{ $taint }}.
      expression: >-
        {{- range list "metadata.?labels" "metadata.?annotations" "metadata.?finalizers" "metadata.?ownerReferences" "spec.?unschedulable" "spec.?providerID" "spec.?podCIDRs" }}
        object.{{ . }} == oldObject.{{ . }} &&
        {{- end }}
        object.spec.?taints.orValue([]).all(taint, taint in oldObject.spec.?taints.orValue([])) &&
        oldObject.spec.?taints.orValue([]).all(taint, taint.key == '{{ $taint }}' || taint in object.spec.?taints.orValue([]))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $global }}
spec:
  policyName: {{ $global }}
  validationActions: [Deny]
{{- end }}
{{- end }}
