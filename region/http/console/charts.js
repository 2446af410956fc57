// The graphs of the samples. They share their time axis and their pointer.

const CHART_SPANS_MS = [30e3, 60e3, 120e3, 300e3, 600e3, HISTORY_MS];
const CHART_GAP_MS = 15000; // Samples that are further apart are not connected.

/**
 * Where the pointer is in the graphs, from 0 to 1.
 * @type {number | null}
 */
let chartPointer = null;

/**
 * Returns the next higher of 1, 2, 5, 10, 20 and so on.
 * @param {number} value
 */
function axisEnd(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 5].find((step) => step * power >= value) || 10);
}

/**
 * Splits the points where samples are missing.
 * @param {{at: number, x: number, y: number | null}[]} points
 */
function unbrokenRuns(points) {
  /** @type {string[][]} */
  const runs = [];
  points.forEach((point, index) => {
    const before = points[index - 1];
    if (point.y === null) return;
    if (!before || before.y === null || point.at - before.at > CHART_GAP_MS) runs.push([]);
    runs[runs.length - 1].push(`${point.x.toFixed(2)} ${point.y.toFixed(2)}`);
  });
  return runs;
}

/**
 * @param {string} title
 * @param {Exclude<keyof Sample, "at">} series
 * @param {(value: number) => string} format
 * @param {string} idle
 */
function chartView(title, series, format, idle) {
  const last = samples[samples.length - 1],
    now = last ? last.at : 0;
  const span = CHART_SPANS_MS.find((ms) => !last || ms >= now - samples[0].at) || HISTORY_MS;
  const end = axisEnd(Math.max(1, ...samples.map((sample) => sample[series] || 0).filter(isFinite)));
  const points = samples.map((sample) => {
    const value = sample[series];
    return {
      at: sample.at,
      x: 100 - (100 * (now - sample.at)) / span,
      y: value === null ? null : 100 - 100 * Math.min(1, value / end),
    };
  });
  const pointer = chartPointer;
  const pointed = pointer === null ? -1 : points.findIndex((point) => point.x >= 100 * pointer);
  const shown = samples[pointed] || last,
    value = shown ? shown[series] : null;
  const runs = unbrokenRuns(points);
  const follow = (/** @type {PointerEvent} */ event) => {
    const box = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    chartPointer = event.type === "pointerleave" ? null : (event.clientX - box.left) / box.width;
    render();
  };
  const remark = !last
    ? "measuring"
    : value === null
      ? idle
      : shown === last
        ? ""
        : `${durationText(now - shown.at)} ago`;
  return h(
    series === "errors" && value ? "section.card.chart.failure" : "section.card.chart",
    { "data-series": series },
    h("h2", null, title),
    h(
      "p.figure",
      null,
      h("strong", null, value === null ? DASH : isFinite(value) ? format(value) : "off the scale"),
      h("span", null, remark),
    ),
    h(
      "div.plot",
      { "aria-hidden": "true" },
      h("span", null, runs.length > 0 && format(end)),
      h(
        "svg",
        { viewBox: "0 0 100 100", preserveAspectRatio: "none", onpointermove: follow, onpointerleave: follow },
        h("path.grid", { d: "M0 0H100M0 50H100M0 100H100" }),
        h("path.area", { d: runs.map((run) => `M${run.join("L")}V100H${parseFloat(run[0])}Z`).join("") }),
        h("path.curve", { d: runs.map((run) => `M${run.join("L")}h0`).join("") }),
        pointed >= 0 && h("path.pointer", { d: `M${points[pointed].x} 0V100` }),
      ),
      h("footer", null, h("span", null, `${durationText(span)} ago`), h("span", null, "now")),
    ),
  );
}

/** @param {Cluster} cluster */
function chartsView(cluster) {
  return h(
    "div.charts",
    null,
    chartView("Requests per second", "requests", roundText, ""),
    chartView("Errors per second", "errors", roundText, ""),
    chartView("Latency, p99", "p99", durationText, "no requests"),
    cluster.regions.length > 1 && chartView("Convergence time, p99", "convergence", durationText, "no writes"),
  );
}
