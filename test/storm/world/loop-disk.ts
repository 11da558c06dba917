/**
 * An ext4 file system on a loop device, which can hang, break and lose its power. The kernel frees the device when its last mount goes, at
 * the latest with the storm's namespace.
 */
import { spawnSync } from 'node:child_process'
import { closeSync, mkdirSync, openSync, rmdirSync, truncateSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fromCLibrary } from '#src/system/native/c-library.js'
import { runTool } from './run-tool.ts'

/** The image is sparse. */
const IMAGE_BYTES = 8 * 1024 ** 3
/** From linux/ext4.h. Without a flush of the journal, all that no program has synced is lost. */
const EXT4_IOC_SHUTDOWN = 0x8004587d
const EXT4_GOING_FLAGS_NOLOGFLUSH = 2

const ioctl = fromCLibrary((program) => program.func('ioctl', 'int', ['int', 'unsigned long', 'void *']))

export class LoopDisk {
  readonly folder: string
  state: 'sound' | 'frozen' | 'shut down' | 'unmounted' = 'unmounted'
  readonly #image: string

  constructor(image: string, folder: string) {
    this.#image = image
    this.folder = folder
    writeFileSync(image, '')
    truncateSync(image, IMAGE_BYTES)
    runTool(['mkfs.ext4', '-q', '-E', 'lazy_itable_init=1,lazy_journal_init=1', image])
    this.mount()
    rmdirSync(path.join(folder, 'lost+found'))
  }

  mount(): void {
    mkdirSync(this.folder, { recursive: true })
    runTool(['mount', '-o', 'loop,noinit_itable', this.#image, this.folder])
    this.state = 'sound'
  }

  /** Returns false while a process still uses the disk. */
  unmount(): boolean {
    if (this.state !== 'unmounted' && spawnSync('umount', [this.folder]).status === 0) this.state = 'unmounted'
    return this.state === 'unmounted'
  }

  /** Makes every write wait, and no signal ends that wait. */
  freeze(): void {
    this.state = 'frozen'
    runTool(['fsfreeze', '--freeze', this.folder])
  }

  thaw(): void {
    if (this.state !== 'frozen') return
    runTool(['fsfreeze', '--unfreeze', this.folder])
    this.state = 'sound'
  }

  /** Makes the disk answer with EIO until it is mounted again. */
  shutDown(): void {
    if (this.state !== 'sound') return
    const descriptor = openSync(this.folder, 'r')
    const result: unknown = ioctl()?.(descriptor, EXT4_IOC_SHUTDOWN, Uint32Array.of(EXT4_GOING_FLAGS_NOLOGFLUSH))
    closeSync(descriptor)
    if (result !== 0) throw new Error(`${this.folder} cannot be shut down`)
    this.state = 'shut down'
  }

  /** Writes all that has been done to the disk, as a machine does that has been idle for a while. */
  sync(): void {
    runTool(['sync', '--file-system', this.folder])
  }
}
