/** Checks that a data directory fits the user and the configuration of the agent that is about to start on it. */
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { isLoopback, parseListenAddress } from '../../../system/network/addresses.ts'
import type { CodedLog } from '../../monitoring/coded-log.ts'
import { readKeyFile } from '../../credentials/keys/gossip-key-file.ts'
import type { AgentConfig } from '../config/options.ts'
import { refuseUnfinishedRestore } from './restore-mark.ts'

/** Errors: restore-unfinished, config-invalid. */
export function checkDirectory(config: AgentConfig, log: Pick<CodedLog, 'warn'>): void {
  const { dataDirectory: path } = config
  refuseUnfinishedRestore(path)
  if (isRootInOthers(path))
    log.warn({ logCode: 'directory-of-another-user', path }, 'the agent runs as root in the data directory of another user')
  const trust = join(path, 'trust')
  if (!existsSync(join(trust, 'node.pem'))) return
  const hasOtherKeys = unusedClusterKeys(config) !== undefined
  if (hasOtherKeys || (config.isInsecure && !needsInsecure(config))) {
    const option = hasOtherKeys ? 'gossip-key-file' : 'insecure'
    log.warn(
      { logCode: 'still-secured', option, path: trust },
      `this machine is in a secured cluster, although it has the option ${option}`,
    )
  }
}

/** Whether this process runs as root in another user's directory. An agent would leave files there that the owner cannot change. */
export function isRootInOthers(path: string): boolean {
  return process.getuid?.() === 0 && existsSync(path) && statSync(path).uid !== 0
}

/** The gossip keys of a secured cluster in base64, if the file of gossip-key-file has none of them. Errors: config-invalid. */
export function unusedClusterKeys({ dataDirectory, encryptKeyFile: file }: AgentConfig): string[] | undefined {
  const ofCluster = join(dataDirectory, 'trust', 'gossip-keys')
  if (file === '' || file === ofCluster || !statSync(ofCluster, { throwIfNoEntry: false })?.size) return undefined
  const keysIn = (path: string): string[] => readKeyFile(path).map((key) => Buffer.from(key).toString('base64'))
  const known = keysIn(ofCluster)
  return keysIn(file).some((key) => known.includes(key)) ? undefined : known
}

/** Whether a secured agent still needs the option `insecure`: to open these ports to other machines, or to accept plain gossip. */
function needsInsecure({ mirror, cacheBind, preheatBind, serfRpc, gossipEncryption }: AgentConfig): boolean {
  const hosts = [mirror, cacheBind, preheatBind, serfRpc].flatMap((address) => parseListenAddress(address)?.host ?? [])
  return gossipEncryption !== 'required' || hosts.some((host) => !isLoopback(host) && host !== 'localhost')
}
