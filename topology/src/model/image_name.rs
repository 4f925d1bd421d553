//! The parts of the name of an image, such as `registry:5000/shop/web:1.2@sha256:…`.

/// The name of an image without tag and digest. The registry and its port are kept.
#[must_use]
pub fn image_name(image: &str) -> &str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    match name.rsplit_once(':') {
        Some((name, tag)) if !tag.contains('/') => name,
        _ => name,
    }
}

/// The tag of an image. Empty if it has none.
pub(crate) fn image_tag(image: &str) -> &str {
    image[image_name(image).len()..].split('@').next().unwrap_or_default().trim_start_matches(':')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_name_has_no_tag_and_no_digest() {
        let cases = [
            ("nginx", "nginx"),
            ("nginx:1.27", "nginx"),
            ("registry:5000/team/web", "registry:5000/team/web"),
            ("registry:5000/team/web:v1@sha256:00ff", "registry:5000/team/web"),
        ];
        for (image, want) in cases {
            assert_eq!(image_name(image), want);
        }
    }
}
