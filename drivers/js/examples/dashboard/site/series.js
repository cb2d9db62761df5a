// The recent values of one topic, and their SVG paths.

export const SPAN_MS = 120_000;
const MAX_POINTS = 2000;
const [WIDTH, HEIGHT, MARGIN] = [600, 100, 8];

export class Series {
  /** @type {{time: number, value: number}[]} */
  #points = [];

  /**
   * @param {number} time
   * @param {number} value
   */
  add(time, value) {
    if (this.#points.push({ time, value }) > MAX_POINTS) this.#points.shift();
  }

  /**
   * The line is not drawn between two points with a gap in between.
   * @param {number} now
   * @param {[number, number][]} gaps
   */
  plot(now, gaps) {
    const points = this.#points.filter(({ time }) => time > now - SPAN_MS);
    points.sort((one, other) => one.time - other.time);
    const values = points.map(({ value }) => value);
    const [low, high] = [Math.min(...values), Math.max(...values)];
    const x = (/** @type {number} */ time) => (WIDTH * (1 - (now - time) / SPAN_MS)).toFixed(1);
    const share = (/** @type {number} */ value) =>
      high > low ? (high - value) / (high - low) : 0.5;
    const line = points.map(({ time, value }, at) => {
      const before = points[at - 1]?.time;
      const isJoined =
        before !== undefined && !gaps.some(([from, to]) => before < to && from < time);
      const place = `${x(time)} ${(MARGIN + (HEIGHT - 2 * MARGIN) * share(value)).toFixed(1)}`;
      return isJoined ? `L${place}` : `M${place}h0`;
    });
    return {
      line: line.join(""),
      gaps: gaps.map(([from, to]) => `M${x(from)} 0H${x(to)}V${HEIGHT}H${x(from)}Z`).join(""),
      range: points.length > 1 ? `${low} to ${high} in ${SPAN_MS / 60_000} min` : "",
    };
  }
}
