/** The parts of the agent that `polycast why` reads. */
import type { BoardParts } from '../board/board-sources.ts'
import type { Images } from '../../images/distribution/images.ts'
import type { Contents } from '../../deliveries/contents/contents.ts'

export interface WhyParts extends BoardParts {
  readonly contents: Pick<Contents, 'blobs'>
  images(): Promise<Pick<Images, 'views'>>
}
