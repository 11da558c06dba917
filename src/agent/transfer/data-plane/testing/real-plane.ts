/** A real data plane on loopback, which ends with its test. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { useBundledThreads } from '../../../../system/threads/testing/bundled-threads.ts'
import type { TrustMaterial } from '../../../credentials/certificates/material.ts'
import { startDataPlane } from '../data-plane-client.ts'
import type { AgentDataPlane } from '../data-plane-client.ts'
import { loopbackSettings } from './plane-settings.ts'

type Ending = Parameters<typeof useBundledThreads>[0]

/** Its threads come from the bundle, as an agent's do. So do all other new threads of the test. */
export function realPlane(t: Ending, name: string, trust?: TrustMaterial): Promise<AgentDataPlane> {
  useBundledThreads(t)
  return planeOfModules(t, name, trust)
}

/** Its threads load their modules one by one, which takes about a second of CPU. */
export async function planeOfModules(t: Ending, name: string, trust?: TrustMaterial): Promise<AgentDataPlane> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-plane-'))
  const dataPlane = await startDataPlane({
    worker: loopbackSettings(directory, name, trust),
    semiSpaceBytes: 1024 ** 2,
    log: () => undefined,
    onCrash: (error) => assert.fail(error),
  })
  t.after(async () => {
    await dataPlane.close()
    await rm(directory, { recursive: true })
  })
  return dataPlane
}
