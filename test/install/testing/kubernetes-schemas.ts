/** Checks manifests against the schemas of the Kubernetes API. */
import assert from 'node:assert/strict'
import { DaemonSet } from 'kubernetes-models/apps/v1/DaemonSet'
import { StatefulSet } from 'kubernetes-models/apps/v1/StatefulSet'
import { ConfigMap } from 'kubernetes-models/v1/ConfigMap'
import { Namespace } from 'kubernetes-models/v1/Namespace'
import { ResourceQuota } from 'kubernetes-models/v1/ResourceQuota'
import { Secret } from 'kubernetes-models/v1/Secret'
import { Service } from 'kubernetes-models/v1/Service'
import { ServiceAccount } from 'kubernetes-models/v1/ServiceAccount'
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1/PodDisruptionBudget'
import { Deployment } from 'kubernetes-models/apps/v1/Deployment'
import { ClusterRole } from 'kubernetes-models/rbac.authorization.k8s.io/v1/ClusterRole'
import { ClusterRoleBinding } from 'kubernetes-models/rbac.authorization.k8s.io/v1/ClusterRoleBinding'
import { Role } from 'kubernetes-models/rbac.authorization.k8s.io/v1/Role'
import { RoleBinding } from 'kubernetes-models/rbac.authorization.k8s.io/v1/RoleBinding'
import { ValidatingAdmissionPolicy } from 'kubernetes-models/admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy'
import { ValidatingAdmissionPolicyBinding } from 'kubernetes-models/admissionregistration.k8s.io/v1/ValidatingAdmissionPolicyBinding'

const MODELS: Readonly<Record<string, { readonly prototype: { validate(): void } }>> = {
  DaemonSet,
  StatefulSet,
  ConfigMap,
  Namespace,
  Secret,
  Service,
  ResourceQuota,
  ServiceAccount,
  PodDisruptionBudget,
  Deployment,
  ClusterRole,
  ClusterRoleBinding,
  Role,
  RoleBinding,
  ValidatingAdmissionPolicy,
  ValidatingAdmissionPolicyBinding,
}

/** The manifest follows the schema of its kind, and has no field that the schema lacks. */
export function assertFollowsSchema(manifest: { readonly kind: string }): void {
  const model = MODELS[manifest.kind]
  assert.ok(model !== undefined, manifest.kind)
  // A model's constructor would read and copy every field, so the manifest itself stands in for the instance.
  const unknown = unreadFields(manifest, (watched) => model.prototype.validate.call(watched))
  assert.deepEqual(
    unknown.filter((field) => field !== '.kind' && field !== '.apiVersion'),
    [],
  )
}

/**
 * The paths of all fields in `value` that nobody reads while `work` runs. The validators accept unknown fields, such as misspelt ones, but
 * they read only the fields of the schema.
 */
function unreadFields(value: unknown, work: (watched: unknown) => void): string[] {
  const unread = new Set<string>()
  const watch = (one: unknown, at: string): unknown => {
    if (typeof one !== 'object' || one === null) return one
    const watched = Object.fromEntries(Object.entries(one).map(([key, below]) => [key, watch(below, `${at}.${key}`)]))
    for (const key of Object.keys(one)) unread.add(`${at}.${key}`)
    return new Proxy(Array.isArray(one) ? Object.values(watched) : watched, {
      get(target, key, receiver) {
        unread.delete(`${at}.${String(key)}`)
        return Reflect.get(target, key, receiver) as unknown
      },
    })
  }
  work(watch(value, ''))
  return [...unread]
}
