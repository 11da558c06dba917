/** A content as its reader, its output and its sync see it. stored-content.ts implements it. */
import type { Manifest } from '../../../core/content/manifest.ts'
import type { PolycastError } from '../../../system/errors.ts'
import type { ContentPages } from './content-pages.ts'
import type { ContentFollower, StoredContent } from './contract.ts'
import type { ContentLabel } from './disk/manifest-file.ts'
import type { FreshChunks } from './disk/fresh-chunks.ts'
import type { FileStamp } from './journal.ts'
import type { PresentChunks } from './placed/present-chunks.ts'
import type { checkChunks } from './verification.ts'
import type { ContentLocation } from './content-location.ts'
import type { ContentState } from './content-state.ts'

export interface ContentCore
  extends ContentState, ContentLabel, Pick<StoredContent, 'id' | 'manifest' | 'isComplete' | 'readBytes' | 'hold'> {
  readonly location: ContentLocation
  readonly pages: ContentPages
  readonly fresh: FreshChunks
  readonly followers: ContentFollower[]
  readonly wasComplete: boolean
  readonly isHandingOver: boolean
  isShared: boolean
  stamp: FileStamp | undefined
  takenBytes: number | undefined
  dest: string | undefined
  present: PresentChunks | undefined
  check(ranges: Parameters<typeof checkChunks>[2], onChecked: (chunk: number, isGood: boolean) => void): Promise<boolean>
  dropBad(bad: readonly number[]): Promise<void>
  checkItself(): void
  reportBad(chunks: number, path: string | undefined): void
  takeFields(manifest: Manifest): void
  writesEnded(): Promise<void>
  checkUsable(): void
  readonly onDiskError: (error: unknown) => never
  incomplete(): PolycastError
  damage(reason: string): PolycastError
}
