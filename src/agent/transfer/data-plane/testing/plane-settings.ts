/** Settings of a data plane on loopback, for tests. */
import { hostFacts } from '../../../operations/config/load.ts'
import { resolveConfig } from '../../../operations/config/resolve.ts'
import type { TrustMaterial } from '../../../credentials/certificates/material.ts'
import { dataPlaneSettings } from '../../../operations/config/worker-settings.ts'
import type { WorkerOptions } from '../data-plane-protocol.ts'

/** The length of all timeouts in the settings. It is longer than any test, so that a starved machine sets off none of them. */
export const PATIENT_MS = 600_000

export function loopbackSettings(directory: string, name: string, trust?: TrustMaterial): WorkerOptions {
  const flags = { data: directory, name, bind: '127.0.0.1', 'swarm-port': '0' }
  const { config } = resolveConfig({ flags, environment: {}, host: hostFacts({}) })
  const settings = dataPlaneSettings(config, { advertise: '127.0.0.1', tags: {}, trust })
  const source = { ...settings.source, connectTimeoutMs: PATIENT_MS, idleTimeoutMs: PATIENT_MS }
  return { ...settings, source, dialTimeoutMs: PATIENT_MS, requestTimeoutMs: PATIENT_MS, stallTimeoutMs: PATIENT_MS }
}
