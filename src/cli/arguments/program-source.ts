/** The flags that `get` and `send` share, which describe the source. */
import type { Command } from 'commander'

export const HEADER_HELP = 'a header for the source, "Name: value"; @FILE reads headers from a file, which hides them from ps'
export const FRESH_HELP = 'read the whole source, even if it seems unchanged'
export const STALE_HELP = "if a URL's source can't be reached, use its last known content"
export const NO_STALE_HELP = "fail if a URL's source can't be reached; the default"
export const KEY_HELP = "the identity of a URL's source: URLs with the same key are one source, which is read once"

/** Adds the flags for `s3://` sources. */
export function addS3Flags(command: Command): void {
  command
    .optionsGroup('For s3://BUCKET/KEY, and s3://BUCKET/PREFIX/ as a directory; AWS_* and ~/.aws are also read:')
    .option('--s3-endpoint <url>', "a store other than Amazon's")
    .option('--s3-region <region>', 'the region of the bucket')
    .option('--s3-path-style', 'name the bucket in the path: the default with an endpoint')
    .option('--no-s3-path-style', 'name the bucket in the host: the default with Amazon')
    .option('--s3-profile <name>', 'use the keys and settings of this profile in ~/.aws')
    .option('--s3-anonymous', 'use no keys, for a public bucket')
}
