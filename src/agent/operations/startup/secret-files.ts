/** Files with keys, which are secret only as long as nobody else on the machine can read them. */
import { stat } from 'node:fs/promises'
import type { CodedLog } from '../../monitoring/coded-log.ts'
import type { AgentConfig } from '../config/options.ts'

const READ_BY_OTHERS = 0o004

/** Warns of files with keys that every user of the machine can read. */
export async function tellOpenSecrets(config: AgentConfig, log: Pick<CodedLog, 'warn'>): Promise<void> {
  for (const path of [
    config.encryptKeyFile,
    config.serfRpcAuthKeyFile,
    config.preheatKeyFile,
    config.catalogKeyFile,
    config.catalogUserFile,
  ]) {
    // A missing file is reported by the code that reads it.
    const found = path === '' ? undefined : await stat(path).catch(() => undefined)
    if (found !== undefined && (found.mode & READ_BY_OTHERS) !== 0)
      log.warn(
        { logCode: 'key-file-open', path, mode: (found.mode & 0o777).toString(8) },
        'every user of this machine can read this file of keys: fix that with chmod 600',
      )
  }
}
