/** Real download tools, cut off from this machine's settings and package indexes. `npm run test:all` installs hf, pip and uv. */
import { existsSync, realpathSync } from 'node:fs'
import path from 'node:path'
import type { Agent } from '../../testing/cluster.ts'
import type { AgentInfo } from '#src/agent/api/http/schemas/schemas.js'

const OWN_FOLDERS = ['hf', 'uv'].map((name) => path.join(import.meta.dirname, '../../../../.work', name, 'bin'))
const FOLDERS = [...OWN_FOLDERS, ...(process.env['PATH'] ?? '').split(':')]

function find(program: string): string | undefined {
  return FOLDERS.map((folder) => path.join(folder, program)).find((file) => existsSync(file))
}

/** Options of a test that is skipped without these programs. */
export function needsClients(...programs: string[]): { skip: string | false } {
  const missing = programs.filter((program) => find(program) === undefined).join(', ')
  return { skip: missing !== '' && `NOT RUN: ${missing} is missing (its tier installs hf, pip and uv where micromamba is)` }
}

/** The whole environment of a user who has never downloaded anything. The tools neither read the machine's files nor look for updates. */
export function newUser(home: string): NodeJS.ProcessEnv {
  // The Python beside hf is the one that has its library.
  const python = path.dirname(realpathSync(find('hf') ?? process.execPath))
  return {
    PATH: [python, ...FOLDERS].join(':'),
    HOME: home,
    HF_HUB_DISABLE_UPDATE_CHECK: '1',
    HF_HUB_DISABLE_TELEMETRY: '1',
    PIP_CONFIG_FILE: '/dev/null',
    PIP_DISABLE_PIP_VERSION_CHECK: '1',
    UV_NO_CONFIG: '1',
    UV_PYTHON_DOWNLOADS: 'never',
    npm_config_globalconfig: path.join(home, 'no-npmrc'),
    npm_config_update_notifier: 'false',
  }
}

/** The origin of an agent's cache. */
export async function cacheOf(agent: Agent): Promise<string> {
  return `http://${(await agent.api<AgentInfo>('GET', '/v1/agent')).addresses.cache}`
}
