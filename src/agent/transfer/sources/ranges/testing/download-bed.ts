/** A file and readers for tests of downloads. The readers run in the test's own thread, behind real ports. */
import assert from 'node:assert/strict'
import { writeSync } from 'node:fs'
import { mkdtemp, open, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { MessageChannel } from 'node:worker_threads'
import { fromErrno } from '../../../../../system/errno.ts'
import { ThreadPort } from '../../../../../system/threads/thread-port.ts'
import type { DownloadTarget } from '../download-target.ts'
import { RangeReader, type WriteRange } from '../range-reader.ts'

export interface DownloadBed extends DownloadTarget {
  readonly abort: AbortController
  /** The owner's end of each lane. */
  readonly ports: readonly ThreadPort[]
  /** The last prefix that was reported. */
  readonly prefix: () => number
  readonly written: () => Promise<Buffer>
}

const write: WriteRange = ({ fd, path }, bytes, position) => {
  try {
    writeSync(fd, bytes, 0, bytes.length, position)
  } catch (error) {
    throw fromErrno(error, { doing: 'data-dir', path })
  }
}

/** An empty file of this length, and two lanes. */
export async function downloadBed(t: TestContext, bytes: number): Promise<DownloadBed> {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-test-'))
  const path = join(directory, 'data')
  const file = await open(path, 'w+')
  await file.truncate(bytes)
  const ports = [0, 1].map(() => {
    const { port1, port2 } = new MessageChannel()
    const { served } = new ThreadPort(port2, new RangeReader(write))
    t.after(() => {
      ;(served as RangeReader).close()
      port1.close()
    })
    return new ThreadPort(port1, {})
  })
  t.after(async () => {
    await file.close()
    await rm(directory, { recursive: true })
  })
  const abort = new AbortController()
  let prefix = 0
  return {
    fd: file.fd,
    path,
    readers: ports.map((port) => port.remote<RangeReader>()),
    onPrefix: (next) => {
      assert.ok(next > prefix && next <= bytes, `the prefix went from ${prefix} to ${next}`)
      prefix = next
    },
    signal: abort.signal,
    abort,
    ports,
    prefix: () => prefix,
    written: () => readFile(path),
  }
}
