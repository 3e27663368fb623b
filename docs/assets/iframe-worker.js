// Browsers refuse web workers on pages opened from disk, so the theme's search runs in a hidden frame there.
// The `offline` plugin recognizes this file's name, and then loads no such script from another site.
if (location.protocol === "file:") {
  window.Worker = class extends EventTarget {
    constructor(url) {
      super();
      const frame = Object.assign(document.createElement("iframe"), { hidden: true, srcdoc: "" });
      this.scope = new Promise((resolve) => {
        frame.onload = () => {
          const scope = frame.contentWindow;
          scope.postMessage = (data) => this.dispatchEvent(new MessageEvent("message", { data }));
          const script = Object.assign(scope.document.createElement("script"), { src: url, onload: () => resolve(scope) });
          scope.document.head.append(script);
        };
      });
      document.body.append(frame);
    }

    postMessage(data) {
      const copy = structuredClone(data);
      this.scope.then((scope) => scope.dispatchEvent(new MessageEvent("message", { data: copy })));
    }
  };
}
