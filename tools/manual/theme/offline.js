// A page that is opened from a file may neither fetch the search index nor start a worker from another file. hooks.py
// therefore wraps both in scripts, and this script hands them to the theme. The index is loaded when it is first used.
{
  const { part, index } = document.currentScript.dataset;
  const field = document.forms.search.query;
  field.placeholder = `Search the ${part}`;
  // Version 8 of the theme resets the placeholder from its configuration.
  const config = document.getElementById("__config");
  const settings = JSON.parse(config.textContent);
  settings.translations["search.placeholder"] = field.placeholder;
  config.textContent = JSON.stringify(settings);
  const loaded = new Promise((resolve) => {
    const script = Object.assign(document.createElement("script"), { src: index });
    script.onload = () => resolve(window.searchIndex);
    field.addEventListener("focus", () => document.head.append(script), { once: true });
  });
  // The theme gets an empty index, which postMessage() fills. Version 9 loads the empty index by itself. Version 8 keeps
  // only its latest unsent message, so a keystroke would replace an index that arrived while the reader is typing.
  window.__search = { index: Promise.resolve(window.__index) };

  window.Worker = class extends Worker {
    constructor() {
      super(URL.createObjectURL(new Blob([window.searchWorker], { type: "text/javascript" })));
    }

    // A message holds a question or the index. The theme would read the punctuation of "error: BUSY" as an operator.
    async postMessage({ type, data }) {
      if (typeof data === "string") super.postMessage({ type, data: data.replace(/[^\w.']+/g, " ").trim() });
      else super.postMessage({ type, data: { ...data, docs: (await loaded).docs } });
    }
  };
}
