/** The one table of the HTTP API: every route that the agent answers, and nothing else. */
// The OpenAPI document lists the schemas in the order in which they are loaded.
import { CONTENT_ROUTES } from './routes-contents.ts'
import { CATALOG_ROUTES } from './routes-catalog.ts'
import { DASHBOARD_ROUTES } from './routes-dashboard.ts'
import { GOSSIP_ROUTES } from './routes-gossip.ts'
import { IMAGE_ROUTES } from './routes-images.ts'
import { MESSAGE_ROUTES } from './routes-messages.ts'
import { NODE_ROUTES } from './routes-node.ts'
import { ORDER_ROUTES } from './routes-orders.ts'
import { S3_ROUTES } from './routes-s3.ts'
import { TOPIC_ROUTES } from './routes-topics.ts'
import { STREAM_ROUTES } from './routes-streams.ts'
import { SEED_ROUTES } from './routes-seeds.ts'
import { TRUST_ROUTES } from './routes-trust.ts'
import { UPLOAD_ROUTES } from './routes-uploads.ts'
import { WHY_ROUTES } from './routes-why.ts'

/** All routes, in the order of the document. */
export const ROUTES = [
  ...ORDER_ROUTES,
  ...UPLOAD_ROUTES,
  ...S3_ROUTES,
  ...WHY_ROUTES,
  ...CONTENT_ROUTES,
  ...CATALOG_ROUTES,
  ...IMAGE_ROUTES,
  ...GOSSIP_ROUTES,
  ...MESSAGE_ROUTES,
  ...TOPIC_ROUTES,
  ...STREAM_ROUTES,
  ...TRUST_ROUTES,
  ...SEED_ROUTES,
  ...NODE_ROUTES,
  ...DASHBOARD_ROUTES,
]
