/** The bytes of events, queries and state, as the JSON of the HTTP API has them. Plain data. */

/** Bytes to send, in base64 or as a text that is sent as UTF-8. Neither means an empty payload. */
export interface GivenBytes {
  payload?: string
  text?: string
}

/** Bytes that came: in base64, and as text where they are UTF-8. */
export interface ShownBytes {
  payload: string
  text?: string
}
