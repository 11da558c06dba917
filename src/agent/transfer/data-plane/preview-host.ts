/** Gives a dry run the answers that the store gives a real output. A dry run works in the main thread, where the store is not open. */
import type { PreviewHost } from '../../../outputs/dry-run/preview.ts'
import { isWithin } from '../../../system/files/directory.ts'
import { realPath } from '../../../system/files/native-path.ts'
import { isSameDisk, writableBytes } from '../store/space/free-space.ts'
import { isAgentState } from '../store/disk/data-files.ts'
import { contentsDirectoryOf } from '../store/store-claim.ts'
import type { DataPlane } from './data-plane.ts'

export async function previewHostOf(dataPlane: DataPlane, dataDirectory: string): Promise<Omit<PreviewHost, 'records'>> {
  const real = await realPath(dataDirectory)
  // The store makes room by evicting contents.
  const evictableBytes = async (): Promise<number> =>
    (await dataPlane.contents())
      .filter(({ path, pinned }) => !pinned && isWithin(contentsDirectoryOf(dataDirectory), path))
      .reduce((sum, { haveBytes }) => sum + haveBytes, 0)
  return {
    isReserved: (parent, name) => isAgentState(real, `${parent}/${name}`),
    roomAt: async (path) => (await writableBytes(path)) + ((await isSameDisk(path, real)) ? await evictableBytes() : 0),
  }
}
