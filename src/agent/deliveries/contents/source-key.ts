/**
 * The key of a URL: the URL without the parameters that only sign it. Each machine may be given its own signed URL, and all of them stand
 * for one object.
 *
 * The key leaves out the signature parameters that Amazon S3 and CloudFront, Google Cloud Storage and Azure Storage document: the signer,
 * the expiry, the audience. Parameters that choose the bytes or their name stay: `versionId`, `generation`, `snapshot`,
 * `response-content-disposition`, `rscd` and everything that is not listed here.
 *
 * Short names such as `Expires` and `se` are left out only beside the signature that they belong to.
 */
interface Scheme {
  /** The parameter with the signature. Without it, none of the other names is left out. */
  readonly signature: string
  readonly names: ReadonlySet<string>
}

const SCHEMES: readonly Scheme[] = [
  // Amazon, signature version 4.
  scheme(
    'x-amz-signature',
    'x-amz-algorithm x-amz-credential x-amz-date x-amz-expires x-amz-signedheaders x-amz-security-token x-amz-s3session-token',
  ),
  // Google, V4.
  scheme('x-goog-signature', 'x-goog-algorithm x-goog-credential x-goog-date x-goog-expires x-goog-signedheaders'),
  // Amazon, version 2, and CloudFront; Google, V2.
  scheme('signature', 'awsaccesskeyid x-amz-security-token key-pair-id policy hash-algorithm googleaccessid expires'),
  // Azure: shared access signatures of accounts, services and users.
  scheme('sig', 'sv ss srt sr sp st se sip spr si skoid sktid skt ske sks skv skdutid saoid suoid sduoid scid sdd ses'),
  // A prefix of S3 between nodes (prefix-url.ts).
  scheme('polycast-grant', 'polycast-signer'),
]

function scheme(signature: string, others: string): Scheme {
  return { signature, names: new Set([signature, ...others.split(' ')]) }
}

/** The URL without its signature parameters, the others sorted by name. An unsigned URL is returned unchanged. */
export function unsignedUrl(url: string): string {
  const begin = url.indexOf('?')
  if (begin < 0) return url
  const parameters = url.slice(begin + 1).split('&')
  const names = parameters.map((parameter) => nameOf(parameter).toLowerCase())
  const signing = SCHEMES.filter(({ signature }) => names.includes(signature))
  if (signing.length === 0) return url
  // A signer may put the parameters in any order: the signature is valid for each order, and the server reads them by name.
  const left = parameters
    .filter((_, index) => !signing.some((one) => one.names.has(names[index]!)))
    .toSorted((a, b) => (nameOf(a) < nameOf(b) ? -1 : nameOf(a) > nameOf(b) ? 1 : 0))
  return url.slice(0, begin) + (left.length === 0 ? '' : `?${left.join('&')}`)
}

function nameOf(parameter: string): string {
  return parameter.split('=', 1)[0]!
}
