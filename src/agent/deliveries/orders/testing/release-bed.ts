/**
 * A cluster whose members with the role web take releases. Their hook `restart` notes each of its runs, and fails or waits where a test
 * says so.
 */
import { existsSync, readFileSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { Delivery } from '../sending/sent-deliveries.ts'
import type { SendOrder } from '../order-requests.ts'
import { Bed } from './test-bed.ts'

export class ReleaseBed {
  readonly bed: Bed
  readonly webs: readonly string[]

  private constructor(bed: Bed, webs: readonly string[]) {
    this.bed = bed
    this.webs = webs
  }

  static async open(t: TestContext, others: string[], webCount: number, prepare?: (bed: Bed) => void): Promise<ReleaseBed> {
    const bed = await Bed.open(t, [])
    prepare?.(bed)
    const webs = Array.from({ length: webCount }, (_, index) => `web${index + 1}`)
    for (const name of others) await bed.start(name, name.startsWith('seed') ? { role: 'seed' } : {})
    const releases = new ReleaseBed(bed, webs)
    for (const name of webs) await releases.startWeb(name)
    return releases
  }

  async startWeb(name: string): Promise<void> {
    const at = this.bed.directory
    const version = '$(cat "$POLYCAST_PATH/app")'
    const steps = [
      `echo "${name} ${version}" >> ${at}/runs`,
      `while [ -e ${at}/holds-${name} ]; do sleep 0.01; done`,
      `if [ -e "${at}/fails-${name}-${version}" ]; then echo "it does not start"; exit 7; fi`,
    ]
    this.bed.hooks.set(name, [`restart=${steps.join('; ')}`])
    await this.bed.start(name, { role: 'web' })
  }

  /** Orders a release whose one file holds the version. */
  async release(from: string, version: string, order: Partial<SendOrder> = {}): Promise<Delivery> {
    const source = await this.bed.file(version, Buffer.from(version))
    return this.bed.of(from).send({ source, name: 'app', selector: 'role=web', dest: 'srv', release: true, hook: 'restart', ...order })
  }

  fails(name: string, version: string): Promise<void> {
    return writeFile(join(this.bed.directory, `fails-${name}-${version}`), '')
  }

  /** The member's hook waits until the function returned is called. */
  async holds(name: string): Promise<() => Promise<void>> {
    const file = join(this.bed.directory, `holds-${name}`)
    await writeFile(file, '')
    return () => rm(file)
  }

  /** Each run of a hook so far, as `NAME VERSION`. */
  get runs(): string[] {
    const file = join(this.bed.directory, 'runs')
    return existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : []
  }

  /** The version in use on each member; `-` for none. */
  get versions(): string {
    const files = this.webs.map((name) => join(this.bed.directory, name, 'files/srv/current/app'))
    return files.map((file) => (existsSync(file) ? readFileSync(file, 'utf8') : '-')).join(' ')
  }
}
