/**
 * What a URL stands for, as far as its text tells: the URL without the parameters that only sign it. Each machine may be given a signed
 * URL of its own, and all of them stand for one object.
 *
 * Left out are the parameters that the documentation of Amazon S3 and CloudFront, Google Cloud Storage and Azure Storage has for
 * signatures: who signed, until when it holds, for whom. What chooses bytes or their name stays: `versionId`, `generation`, `snapshot`,
 * `response-content-disposition`, `rscd` and everything that is not listed here.
 *
 * Short names such as `Expires` and `se` mean this only beside the signature that they belong to.
 */
interface Scheme {
  /** Its signature; without it none of the others is left out. */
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

/** The URL without what signs it, and the rest of its parameters by name; the same text where nothing signs it. */
export function unsignedUrl(url: string): string {
  const begin = url.indexOf('?')
  if (begin < 0) return url
  const parameters = url.slice(begin + 1).split('&')
  const names = parameters.map((parameter) => nameOf(parameter).toLowerCase())
  const signing = SCHEMES.filter(({ signature }) => names.includes(signature))
  if (signing.length === 0) return url
  // Who signs may put them in any order: a signature holds for all of them, and the server reads them by name.
  const left = parameters
    .filter((_, index) => !signing.some((one) => one.names.has(names[index]!)))
    .toSorted((a, b) => (nameOf(a) < nameOf(b) ? -1 : nameOf(a) > nameOf(b) ? 1 : 0))
  return url.slice(0, begin) + (left.length === 0 ? '' : `?${left.join('&')}`)
}

function nameOf(parameter: string): string {
  return parameter.split('=', 1)[0]!
}
