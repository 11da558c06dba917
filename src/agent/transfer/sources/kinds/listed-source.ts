/**
 * The contract of a source that has many objects, such as a prefix of S3 or a commit of a hub. The node that was asked names the source to
 * its owner. The owner lists it, and its data plane reads the objects as one directory.
 */
import type { SourceChoice } from '../../../../outputs/source-choice.ts'
import type { HttpSourceOptions } from '../http-source.ts'
import type { RemoteObject } from '../ranges/download-plan.ts'
import type { PrefixTree } from '../s3/prefix-tree.ts'
import type { Signatures } from '../s3/signature.ts'
import type { UrlSource } from './source-url.ts'

/** One version of a source. If its tree is empty, the content is its one file. */
export interface Listing extends Pick<PrefixTree, 'tree' | 'files'> {
  /** The name of the content. */
  readonly name: string
  /** In messages, the key of an object follows this text and a slash. */
  readonly location: string
  /** The http(s) URL that the key of an object follows. */
  readonly at: string
  /** A hash of the listing, 64 digits in hex. */
  readonly version: string
  /** One signature for each file, if the source needs them. */
  readonly signed?: Signatures
  /** The ETag of each file is its digest. */
  readonly hasDigests?: boolean
  /** Objects may come from any stored version that begins with the same `FAMILY_DIGITS` digits, and not only from the held one. */
  readonly hasFamily?: boolean
  /** The ids of local contents that are files of the listing, by the file's index. They count as members of the family. */
  readonly blobs?: ReadonlyMap<number, string>
}

export const FAMILY_DIGITS = 32

/** Signs objects by their keys, after the source has refused their first signatures. */
export type SignObjects = (keys: string[]) => Promise<Signatures>

/** Returns a function that describes a file of the listing by its index. */
export type OpenObjects = (listing: Listing, http: HttpSourceOptions, signAgain?: SignObjects) => (index: number) => ObjectReader
export type ObjectReader = Pick<RemoteObject, 'renewUrl' | 'version' | 'stream'> & { readonly url: () => string }

export interface ListerHost {
  readonly http: HttpSourceOptions
  readonly closing: AbortSignal
  readonly log: { info(fields: Record<string, unknown>, message: string): void }
  /** Members ask each other for the signatures of S3, so its lister belongs to a room that can make calls. */
  readonly s3: () => Promise<Lister>
}

/** An order for a listed source, on the node that was asked. */
export interface ListedOrder<Opened> {
  readonly choice: SourceChoice | undefined
  /** The files get the modification times of their objects. */
  readonly hasTimes: boolean
  readonly signal: AbortSignal
  /** Opens a URL at its owner. The content gets this name, whatever the source or an earlier order has called the same bytes. */
  readonly openAtOwner: (source: UrlSource, name: string) => Promise<Opened>
  /** Settles when the owner's reading has ended. */
  readonly ended: (opened: Opened) => Promise<unknown>
}

/** The result of a listing. It has no `input` if the source still has the held version. */
export interface Listed extends Pick<PrefixTree, 'warnings' | 'rules'> {
  readonly input?: Pick<UrlSource, 'url'> & {
    readonly headers?: UrlSource['headers']
    readonly listing: Listing
    readonly signAgain?: SignObjects
  }
}

export interface Lister {
  /** Turns the user's URL into one that holds all that chooses the bytes, and opens that at its owner. */
  open<Opened>(source: UrlSource, order: ListedOrder<Opened>): Promise<Opened>
  /** Lists such a URL. With `isFresh` no object may come from an earlier version. */
  list(source: Pick<UrlSource, 'url' | 'headers' | 'memberSources'>, held: string | undefined, isFresh: boolean): Promise<Listed>
}
