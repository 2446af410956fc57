// A page that is opened from a file may neither fetch the search index nor start a worker from another file. hooks.py
// therefore wraps both in scripts, and this script hands them to the theme. The index is loaded when it is first used.
{
  const { part, index } = document.currentScript.dataset;
  const field = document.forms.search.query;
  field.placeholder = `Search the ${part}`;
  const loaded = new Promise((resolve) => {
    const script = Object.assign(document.createElement("script"), { src: index });
    script.onload = () => resolve(window.searchIndex);
    field.addEventListener("focus", () => document.head.append(script), { once: true });
  });
  // Version 8 of the theme takes its index from here. Version 9 loads an empty index, which postMessage() fills.
  window.__search = { index: loaded };

  window.Worker = class extends Worker {
    constructor() {
      super(URL.createObjectURL(new Blob([window.searchWorker], { type: "text/javascript" })));
    }

    // A message holds a question or the index. The theme would read the punctuation of "error: BUSY" as an operator.
    async postMessage({ type, data }) {
      const { docs } = await loaded;
      const isQuestion = typeof data === "string";
      super.postMessage({ type, data: isQuestion ? data.replace(/[^\w.']+/g, " ").trim() : { ...data, docs } });
    }
  };
}
