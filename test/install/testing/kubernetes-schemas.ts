/** Checks manifests against the schemas of the Kubernetes API. */
import assert from 'node:assert/strict'
import { validate as DaemonSet } from 'kubernetes-models/_schemas/IoK8sApiAppsV1DaemonSet'
import { validate as StatefulSet } from 'kubernetes-models/_schemas/IoK8sApiAppsV1StatefulSet'
import { validate as ConfigMap } from 'kubernetes-models/_schemas/IoK8sApiCoreV1ConfigMap'
import { validate as Namespace } from 'kubernetes-models/_schemas/IoK8sApiCoreV1Namespace'
import { validate as ResourceQuota } from 'kubernetes-models/_schemas/IoK8sApiCoreV1ResourceQuota'
import { validate as Secret } from 'kubernetes-models/_schemas/IoK8sApiCoreV1Secret'
import { validate as Service } from 'kubernetes-models/_schemas/IoK8sApiCoreV1Service'
import { validate as ServiceAccount } from 'kubernetes-models/_schemas/IoK8sApiCoreV1ServiceAccount'
import { validate as PodDisruptionBudget } from 'kubernetes-models/_schemas/IoK8sApiPolicyV1PodDisruptionBudget'
import { validate as Deployment } from 'kubernetes-models/_schemas/IoK8sApiAppsV1Deployment'
import { validate as ClusterRole } from 'kubernetes-models/_schemas/IoK8sApiRbacV1ClusterRole'
import { validate as ClusterRoleBinding } from 'kubernetes-models/_schemas/IoK8sApiRbacV1ClusterRoleBinding'
import { validate as Role } from 'kubernetes-models/_schemas/IoK8sApiRbacV1Role'
import { validate as RoleBinding } from 'kubernetes-models/_schemas/IoK8sApiRbacV1RoleBinding'
import { validate as ValidatingAdmissionPolicy } from 'kubernetes-models/_schemas/IoK8sApiAdmissionregistrationV1ValidatingAdmissionPolicy'
import { validate as ValidatingAdmissionPolicyBinding } from 'kubernetes-models/_schemas/IoK8sApiAdmissionregistrationV1ValidatingAdmissionPolicyBinding'

type Validate = ((data: unknown) => boolean) & { readonly errors?: unknown }
const SCHEMAS: Readonly<Record<string, Validate>> = {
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
  const validate = SCHEMAS[manifest.kind]
  assert.ok(validate !== undefined, manifest.kind)
  const unknown = unreadFields(manifest, (watched) => assert.ok(validate(watched), JSON.stringify(validate.errors)))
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
