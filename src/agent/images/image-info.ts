/** Images as the HTTP API shows them, for the agent and its clients. Plain data. */

/** An image that this node has given to a container engine. */
export interface ImageInfo {
  /** As it is pulled: `docker.io/library/nginx:1.27`, with its digest where it was pulled without a tag. */
  name: string
  registry: string
  repository: string
  tag?: string
  /** Of the manifest, or of the index of several platforms. */
  digest: string
  mediaType: string
  /** Those that were pulled here. */
  platforms: string[]
  /** Config and layers of what was pulled. */
  totalBytes: number
  /** Of these, what the store of this node has. */
  haveBytes: number
  /** Milliseconds since 1970. */
  pulledAt: number
  from: ImageOrigins
}

/** Where the bytes came from that engines were given, or that an order has brought here, all together. */
export interface ImageOrigins {
  registry: number
  peers: number
  /** Made of an older layer and what differs. */
  difference: number
  disk: number
}

/** A config, a layer, or what else a manifest lists. */
export interface ImageBlob {
  digest: string
  mediaType: string
  totalBytes: number
  /** The store has all of it. */
  isHere: boolean
  /** Left out where nobody asked for it here. */
  given?: BlobGiven
}

export interface BlobGiven {
  from: ImageOrigins
  /** Of the last time, ms: until the first byte was there, and until the last had gone. */
  firstMs: number
  totalMs: number
  /** Milliseconds since 1970. */
  at: number
}

export interface ImageDetail extends ImageInfo {
  blobs: ImageBlob[]
}

export interface ImageList {
  images: ImageInfo[]
}
