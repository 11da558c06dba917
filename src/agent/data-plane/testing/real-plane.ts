/** A real data plane on loopback, which ends with its test. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { hostFacts } from '../../config/load.ts'
import { resolveConfig } from '../../config/resolve.ts'
import type { TrustMaterial } from '../../trust/material.ts'
import { dataPlaneSettings } from '../../worker-settings.ts'
import { startDataPlane } from '../client.ts'
import type { AgentDataPlane } from '../client.ts'

export async function realPlane(
  t: { after: (clean: () => Promise<void>) => void },
  name: string,
  trust?: TrustMaterial,
): Promise<AgentDataPlane> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-plane-'))
  const flags = { data: directory, name, bind: '127.0.0.1', 'swarm-port': '0' }
  const { config } = resolveConfig({ flags, environment: {}, host: hostFacts({}) })
  const dataPlane = await startDataPlane({
    worker: dataPlaneSettings(config, { advertise: '127.0.0.1', tags: {}, trust }),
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
