// Applies the saved theme before the first paint. Without one, the stylesheet follows the system.

document.documentElement.dataset.theme = localStorage.getItem("klog-theme") ?? "";
