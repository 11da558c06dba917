/** The limits that a transfer's facts name. They are apart from the schema, because the data plane's thread loads no zod. */

export const OFFSITE_LIMIT_KINDS = ['offsite-upload', 'offsite-download'] as const
export const RATE_LIMIT_KINDS = ['delivery', 'upload', 'download', 'multicast', ...OFFSITE_LIMIT_KINDS] as const

/** The most receivers in `outpaced`. Later ones are left out. */
export const MAX_OUTPACED = 64
