// A page that is opened from a file may neither fetch the search index nor start a worker from another file. hooks.py
// therefore wraps both in scripts, and this script hands them to the theme. The index is loaded when it is first used.
{
  const { part, index } = document.currentScript.dataset;
  const field = document.forms.search.query;
  field.placeholder = `Search the ${part}`;
  window.__search = {
    // The theme would read the punctuation of "--whole" or "error: BUSY" as operators, and find nothing.
    transform: (text) => text.replace(/[^\w.']+/g, " ").trim(),
    worker: URL.createObjectURL(new Blob([window.searchWorker], { type: "text/javascript" })),
    index: new Promise((resolve) => {
      const script = Object.assign(document.createElement("script"), { src: index });
      script.onload = () => resolve(window.searchIndex);
      field.addEventListener("focus", () => document.head.append(script), { once: true });
    }),
  };
}
